package server

import "testing"

func TestOnlyKnownLibrariesCopeWithAnyRedirect(t *testing.T) {
	for _, c := range []struct {
		software, version string
		mayStall          bool
	}{
		{"kraft-operator-quorum", "1", false},
		{"apache-kafka-java", "3.3.1", false},
		{"confluent-kafka-python", "2.3.0-rdkafka-2.3.0", false},
		{"sarama", "v1.42.1", false},
		{"kgo", "v1.21.4", false},
		{"kgo", "v1.100.0", false},
		{"kgo", "v1.22.5-0.20261201120000-0123456789ab", false},
		{"kgo", "v1.21.3", true},
		{"kgo", "v1.9.9", true},
		{"kgo", "unknown", true},
		{"checkout", "v1.22.4", true},
		{"", "", true},
	} {
		if got := mayStall(c.software, c.version); got != c.mayStall {
			t.Errorf("mayStall(%q, %q) = %t, want %t", c.software, c.version, got, c.mayStall)
		}
	}
}
