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
// # Methods of Cluster
//
//   - [Cluster.AwaitReady] waits until a quorum exists, and is ready with its newest spec.
//   - [Cluster.Connect] waits in the same way, and returns a client. With TLS, it logs in as the
//     user app.
//   - [Cluster.DeleteWithData] deletes a quorum with its PVCs and Secrets, and waits until they are
//     gone.
//   - [Cluster.Dial] connects to Services and Pods as a Pod in the namespace default would, also by
//     short names such as orders-bootstrap or orders-bootstrap.shop. Pass it to any client that takes
//     a dialer, such as kgo.Dialer(cluster.Dial).
//   - [Cluster.KillLeader] stops the leader without a shutdown. It returns when another voter leads
//     and the killed member is back. A quorum of one voter elects it again.
//   - [Cluster.RollingUpdate] has the operator replace every Pod, with a handoff before the leader's.
//     It returns when the quorum is ready.
//
// Of Cluster.Node, only Dial stays compatible. To see the operator's log, call ctrl.SetLogger before
// [Start].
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
//   - Each Pod has a loopback address, and uses the ports 8080 and 9091 to 9094 on it. If another
//     program already listens on :8080 or :9092, the Pod uses a free port instead, and
//     [Cluster.Dial] finds it.
//   - Pods reach only this machine. For a backup in S3, set endpoint to an S3 server at 127.0.0.1, or
//     remove backup and restore. Give the keys in secretName, because a mounted AWS profile is not read.
//   - [Cluster.DeleteWithData] keeps the backup, so the next quorum restores the keys of the last
//     one, or stalls without restore. Give each test its own backup.url.
//
// # Garbage collection
//
// The cluster deletes a quorum whose owners are gone, and the Pods and other objects of a deleted
// quorum. Until they are gone, a new quorum with the same name reports Ready=False with the reason
// OldOwner. The cluster collects no other objects, and deleting a namespace deletes nothing.
//
// A quorum that is deleted in the foreground stays until its Pods are gone. Kubernetes does not wait
// for them, because their owner references lack blockOwnerDeletion. If your controller needs the
// members to have stopped, it must wait until no Pod has the label kraft-operator.io/quorum=NAME.
//
// # After an interrupted test
//
// Go skips t.Cleanup after Ctrl-C, a -timeout, or a panic in another goroutine, so etcd and
// kube-apiserver can keep running. Find them with pgrep -af "$KUBEBUILDER_ASSETS", end them, and
// delete the directories k8s_test_framework_* and Test* in $TMPDIR or /tmp. Ginkgo runs its cleanups
// after an interrupt.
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
