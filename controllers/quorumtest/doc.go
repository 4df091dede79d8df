// Package quorumtest gives a Go test a Kubernetes API server with the operator and quorums of real members, in the test's
// own process and without containers:
//
//	cluster := quorumtest.Start(t)
//	orders := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "orders"}}
//	if err := cluster.Client.Create(t.Context(), orders); err != nil {
//		t.Fatal(err)
//	}
//	c := cluster.Connect(t, orders)
//
// An application under test uses that client, or connects through [Cluster.Dial]. [Cluster.KillLeader] and
// [Cluster.RollingUpdate] then show whether it survives a failover and an upgrade.
//
// It needs the programs kube-apiserver and etcd in the directory that KUBEBUILDER_ASSETS names. Others may rely on this
// package.
//
// # What it does with a manifest
//
// The container quorum of each Pod runs as a function, with the code of the version that you import.
// The rest is simulated:
//
//   - The image, sidecars, init containers and lifecycle hooks do not run.
//   - Resources, affinities, security contexts and readiness gates have no effect. All Pods run on
//     one node.
//   - A ConfigMap, Secret or PVC of a podTemplate is mounted if it exists when the Pod starts.
//     Otherwise the volume is empty, as are projected, CSI and other volumes. A Secret's items and a
//     ConfigMap's binaryData are ignored.
//   - The waits of rollout take real time, and [Cluster.AwaitReady] fails after two minutes. Set
//     leaderTrial: 0s and minReadySeconds: 0.
//   - In variables and the downward API, single fields, labels and annotations work, as do ConfigMaps
//     and Secrets that exist. Other values are empty or unset.
//   - The test must create the objects that priorityClassName and runtimeClassName name, and the
//     Secrets and PVCs of security, backup and restore.
//   - With external.type LoadBalancer, each Service gets its cluster name as its address, so
//     [Cluster.Dial] reaches status.external.bootstrap. It does not resolve external.host.
//   - No controller handles external.type Gateway or schedulingGates, so AwaitReady fails.
//   - Pods reach only this machine. For a backup in S3, set endpoint to an S3 server at 127.0.0.1, or
//     remove backup and restore. Give the keys in secretName, because a mounted AWS profile is not read.
//   - [Cluster.DeleteWithData] keeps the backup, so the next quorum restores the keys of the last
//     one, or stalls without restore. Give each test its own backup.url.
//
// # Webhooks
//
// [StartWith] installs the admission webhooks in WebhookInstallOptions. In kubebuilder's layout, their
// manifests are in config/webhook:
//
//	cluster := quorumtest.StartWith(t, quorumtest.Options{
//		CRDDirectoryPaths:     []string{filepath.Join(config, "crd", "bases")},
//		AddToScheme:           []func(*runtime.Scheme) error{addAllVersions},
//		WebhookInstallOptions: envtest.WebhookInstallOptions{Paths: []string{filepath.Join(config, "webhook")}},
//	})
//
// A conversion webhook is on if its CRD declares it, or if AddToScheme adds a hub and its spokes. A
// request that needs a webhook fails until your webhook server runs. Create the server at the address
// that the API server calls, and pass it to your manager as ctrl.Options.WebhookServer:
//
//	hooks := cluster.WebhookInstallOptions
//	server := webhook.NewServer(webhook.Options{Host: hooks.LocalServingHost, Port: hooks.LocalServingPort, CertDir: hooks.LocalServingCertDir})
package quorumtest
