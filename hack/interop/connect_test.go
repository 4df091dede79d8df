//go:build interop

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A standalone Kafka Connect worker, with the settings in docs/kafka-compatibility.md, copies a file
// into the topic and the topic into another file. The sink continues across a handoff, and commits its
// offset. The connectors are in tools/Lines.java.
func TestKafkaConnect(t *testing.T) {
	inTurn(t, asking)
	worker := kafka(t, "org.apache.kafka.connect.cli.ConnectStandalone")
	d, dir := startDev(t), t.TempDir()
	out := filepath.Join(dir, "out")
	const text = "org.apache.kafka.connect.storage.StringConverter"
	worker.start(t, "worker",
		writeFile(t, "worker.properties", "bootstrap.servers="+d.bootstrap, "listeners=http://127.0.0.1:0", "plugin.discovery=service_load",
			"key.converter="+text, "value.converter="+text, "offset.flush.interval.ms=500", "offset.storage.file.filename="+filepath.Join(dir, "offsets")),
		writeFile(t, "source.properties", examples(t, "examples/frameworks.md")["properties"], "connector.class=Lines$Source", "file="+writeFile(t, "in", "a", "b")),
		writeFile(t, "sink.properties", "name=out", "connector.class=Lines$Sink", "topics=__cluster_metadata", "file="+out))
	copied := func(want string) {
		t.Helper()
		eventually(t, 3*time.Minute, func() string {
			if got, _ := os.ReadFile(out); string(got) != want {
				return fmt.Sprintf("the sink to write %q; it has %q", want, got)
			}
			return ""
		})
	}
	copied("a=a\nb=b\n")
	d.handOff(t)
	client := d.client(t)
	last := appendOne(t, client)
	copied("a=a\nb=b\nk=v\n")
	committed(t, client, "connect-out", last+1)
}
