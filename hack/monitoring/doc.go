// Package monitoring tests the alerts and the dashboard in config/ with a real Prometheus. It uses the
// metrics of a running quorum and operator, and those of an unhealthy quorum.
package monitoring
