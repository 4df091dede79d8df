package resources

import "testing"

// TestRevisionNamesStay: a Pod is outdated if its revision has another name. So an operator that computes another name for
// the same spec restarts all members. Never change a name here; add a row for each new input.
func TestRevisionNamesStay(t *testing.T) {
	const (
		raft     = "raft: {electionTimeout: 500ms, fetchTimeout: 1500ms, electionBackoffMax: 1s, requestTimeout: 90s, appendLinger: 2ms}\n"
		log      = "log: {segmentBytes: 64Mi}\n"
		template = `podTemplate:
  metadata: {labels: {team: data}, annotations: {note: "<a> & ü", empty: ""}}
  spec:
    terminationGracePeriodSeconds: 90
    enableServiceLinks: false
    securityContext: {runAsUser: null, fsGroup: 1000680000}
    imagePullSecrets: []
    tolerations: [{}, {key: dedicated, operator: Exists}]
    volumes: [{name: scratch, emptyDir: {}}]
    containers:
    - {name: quorum, resources: {requests: {cpu: 0.5, memory: 512Mi}}}
    - {name: sidecar, image: "registry.example.com/sidecar:1"}
`
		observers = "observers: {podTemplate: {spec: {nodeSelector: {disk: slow}}}}\n"
		external  = "external: {type: LoadBalancer}\n"
	)
	for _, test := range []struct{ name, spec, all, voters string }{
		// Version 0.1.0 computes these names.
		{"only the image", "{}", "orders-114ec6046f", "orders-114ec6046f"},
		{"empty parts", "{raft: {}, log: {}, podTemplate: {spec: {}}}", "orders-114ec6046f", "orders-114ec6046f"},
		{"what reaches no Pod", "{voters: {replicas: 5}, observers: {replicas: 2}, storage: {size: 20Gi}, rollout: {minReadySeconds: 1}}", "orders-114ec6046f", "orders-114ec6046f"},
		{"raft", raft, "orders-375bc9255d", "orders-375bc9255d"},
		{"a duration of zero", "raft: {appendLinger: 0s}", "orders-75b6fa02c7", "orders-75b6fa02c7"},
		{"log", log, "orders-b155636a6a", "orders-b155636a6a"},
		{"a size as a number", "log: {segmentBytes: 67108864}", "orders-7ddd6fd776", "orders-7ddd6fd776"},
		{"podTemplate", template, "orders-f69dd45555", "orders-f69dd45555"},
		{"all inputs of 0.1.0", raft + log + template, "orders-ad8c5d53ec", "orders-ad8c5d53ec"},
		// These inputs came later.
		{"observers.podTemplate", observers, "orders-10d45dada9", "orders-114ec6046f"},
		{"external", external, "orders-ee8855728b", "orders-ee8855728b"},
		{"external of another type", "external: {type: NodePort, host: example.com}", "orders-ee8855728b", "orders-ee8855728b"},
		{"security", "security: {}", "orders-114ec6046f", "orders-114ec6046f"},
		{"the default topic and no settings", "{topic: __cluster_metadata, config: {}, observers: {config: {}}}", "orders-114ec6046f", "orders-114ec6046f"},
		{"topic", "topic: flags", "orders-8f4be8d305", "orders-8f4be8d305"},
		{"config", "config: {max.connections: 5000}", "orders-de94aac19a", "orders-de94aac19a"},
		{"config as a string", "config: {max.connections: '5000'}", "orders-de94aac19a", "orders-de94aac19a"},
		{"observers.config", "observers: {config: {max.connections: 5000}}", "orders-1d418b647b", "orders-114ec6046f"},
		{"all inputs of 0.2.0", raft + log + template + observers + external, "orders-27ff5fa449", "orders-2a6b5288da"},
	} {
		mq, image := orders(test.spec), "registry.example.com/quorum:1"
		if all, voters := RevisionName(mq, image), VotersRevisionName(mq, image); all != test.all || voters != test.voters {
			t.Errorf("%s: the revision is %s, and %s for voters; want %s and %s", test.name, all, voters, test.all, test.voters)
		}
	}
}
