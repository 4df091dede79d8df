package remote

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// --config provides the same details of a member that Kafka's add-controller reads from that file.
func TestVoterOfFile(t *testing.T) {
	const properties = "node.id=1\nlog.dirs=/data\nlisteners=CONTROLLER://q-1:9093\ncontroller.quorum.bootstrap.servers=q-0:9093,q-1:9093\n"
	for _, test := range []struct{ name, file, says string }{
		{"as formatted", properties, ""},
		{"observer.only", properties + "observer.only=true\n", "/q sets observer.only=true: such a member cannot become a voter"},
		{"any port", strings.Replace(properties, "q-1:9093\n", "q-1:0\n", 1), "/q advertises CONTROLLER with port 0: use a fixed port, because it is stored in the voter set"},
	} {
		t.Run(test.name, func(t *testing.T) {
			env := &Env{FS: vfs.NewMem(), LookupEnv: func(string) (string, bool) { return "", false }}
			if err := vfs.WriteFile(env.FS, "/q", []byte(test.file)); err != nil {
				t.Fatal(err)
			}
			directory, _ := raft.ParseUUID("b8tRS7h4TJ2Vt43Dp85v2A")
			options := storage.FormatOptions{ClusterID: "c", NodeID: 1, DirectoryID: directory, KRaftVersion: 1}
			if err := storage.Format(env.FS, "/data", options); err != nil {
				t.Fatal(err)
			}
			got, err := voterOfFile(env, "/q")
			if test.says != "" {
				if err == nil || err.Error() != test.says {
					t.Errorf("got %v, want %s", err, test.says)
				}
				return
			}
			want := client.Voter{NodeID: 1, DirectoryID: directory, ClusterID: "c", Endpoints: []client.Endpoint{{Name: "CONTROLLER", Host: "q-1", Port: 9093}}}
			if diff := cmp.Diff(want, got); err != nil || diff != "" {
				t.Errorf("%v (-want +got)\n%s", err, diff)
			}
		})
	}
}
