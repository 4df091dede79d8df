package config

import (
	"strings"
	"testing"
)

func TestPlaintextNeedsLoopbackOrAnEntry(t *testing.T) {
	for _, test := range []struct{ listeners, protocols, advice string }{
		{listeners: "CONTROLLER://127.0.0.1:1,CLIENT://localhost:2,ADMIN://[::1]:3,EXTERNAL://127.8.8.8:4,HEALTH://q:5"},
		{listeners: "CONTROLLER://q:1,CLIENT://q:2", protocols: "CLIENT:PLAINTEXT, CONTROLLER:PLAINTEXT"},
		{listeners: "CONTROLLER://127.0.0.1:1,CLIENT://:2", advice: "CLIENT:PLAINTEXT"},
		{listeners: "CONTROLLER://0.0.0.0:1,CLIENT://127.0.0.1:3,EXTERNAL://[::]:2", advice: "CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT"},
		{listeners: "CONTROLLER://localhost.example:1", advice: "CONTROLLER:PLAINTEXT"},
		{listeners: "CONTROLLER://q:1,ADMIN://192.0.2.1:2", protocols: "CONTROLLER:PLAINTEXT", advice: "CONTROLLER:PLAINTEXT,ADMIN:PLAINTEXT"},
	} {
		check := func(protocols string) error {
			advertised := strings.NewReplacer("//:", "//q:", "0.0.0.0", "q", "[::]", "q").Replace(test.listeners)
			return parse(t, "node.id=0\nlog.dirs=/data\ncontroller.quorum.bootstrap.servers=q:1\nlisteners="+test.listeners+
				"\nadvertised.listeners="+advertised+"\nlistener.security.protocol.map="+protocols).CheckPlaintext()
		}

		var advice string
		if err := check(test.protocols); err != nil {
			_, advice, _ = strings.Cut(err.Error(), "listener.security.protocol.map=")
		}
		if advice != test.advice {
			t.Errorf("%s with %q: the advice is %q, want %q", test.listeners, test.protocols, advice, test.advice)
		}
		if advice != "" && check(advice) != nil {
			t.Errorf("%s with the advice %s: %v", test.listeners, advice, check(advice))
		}
	}
}
