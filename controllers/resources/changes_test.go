package resources

import "testing"

func TestChangesNameNoValueButTheImages(t *testing.T) {
	container := func(fields string) string {
		return "podTemplate: {spec: {containers: [{name: quorum, " + fields + "}]}}"
	}
	for name, c := range map[string]struct{ from, to, image, want string }{
		"nothing":   {from: "{}", to: "{}"},
		"the image": {from: "{}", to: "{}", image: "b", want: "the image from a to b"},
		"a key and the image": {
			from: "{}", to: `config: {message.max.bytes: "2000"}`, image: "b", want: "the image from a to b; the configuration of message.max.bytes",
		},
		"a removed key": {from: "raft: {fetchTimeout: 3s}", to: "{}", want: "the configuration of controller.quorum.fetch.timeout.ms"},
		"an observer's key": {
			from: "{}", to: "observers: {config: {log.level: debug}}",
			want: "the observers' configuration of log.level; the observers' Pod template at spec.containers[quorum].args", // they name the file
		},
		"a variable": {
			from: container("env: [{name: TOKEN, value: one}]"), to: container("env: [{name: TOKEN, value: two}, {name: NEW, value: three}]"),
			want: "the Pod template at spec.containers[quorum].env[NEW], spec.containers[quorum].env[TOKEN].value",
		},
		"a list without names": {
			from: "{}", to: "podTemplate: {spec: {tolerations: [{key: secret, operator: Exists}]}}", want: "the Pod template at spec.tolerations",
		},
		"the observers' template": {
			from: "{}", to: "observers: {podTemplate: {spec: {nodeSelector: {pool: secret}}}}", want: "the observers' Pod template at spec.nodeSelector.pool",
		},
		"many paths": {
			from: "{}", to: "podTemplate: {spec: {nodeSelector: {a: x, b: x, c: x, d: x, e: x, f: x, g: x, h: x}}}",
			want: "the Pod template at spec.nodeSelector.a, spec.nodeSelector.b, spec.nodeSelector.c, spec.nodeSelector.d, spec.nodeSelector.e, " +
				"spec.nodeSelector.f and 2 more",
		},
	} {
		t.Run(name, func(t *testing.T) {
			render := func(spec, image string) *Stored {
				stored, err := Render(orders(spec), "MkU3OEVBNTcwNTJENDM2Qg", image)
				if err != nil {
					t.Fatal(err)
				}
				return stored
			}
			if got := Changes(render(c.from, "a"), render(c.to, max(c.image, "a"))); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
