// Package charts tests that the Helm chart renders the same objects as config/default.
//
// Do not rely on this package: it may change with any release.
package charts

// Copy files from config/ into the chart, because Helm reads nothing outside a chart.
//
//go:generate ../hack/release/chart-version kraft-operator/Chart.yaml
//go:generate cp ../config/crd/bases/kraft-operator.io_metadataquorums.yaml kraft-operator/files/crd.yaml
//go:generate cp ../config/crd/bases/kraft-operator.io_quorumrecoveries.yaml kraft-operator/files/recoveries.yaml
//go:generate cp ../config/rbac/role.yaml ../config/prometheus/podmonitors.yaml ../config/prometheus/alerts.yaml ../config/grafana/metadata-quorums.json kraft-operator/values.yaml kraft-operator/files/
