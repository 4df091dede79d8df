//go:build interop

package interop

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// userFile is a file of a user of `quorum dev --tls`.
func (d dev) userFile(user, name string) string {
	return filepath.Join(d.dir, "access", "user-"+user, name)
}

// login returns the environment with which the client programs authenticate as a user.
func (d dev) login(t *testing.T, user, version string) program {
	t.Helper()
	// librdkafka has no setting for the version, but OpenSSL has.
	openssl := writeFile(t, "openssl.cnf", "openssl_conf=all", "[all]", "ssl_conf=ssl", "[ssl]", "system_default=versions", "[versions]",
		"MinProtocol="+version, "MaxProtocol="+version)
	return program{
		"env", "LOGIN_USER=" + user, "LOGIN_PASSWORD=" + d.password(t, user), "LOGIN_CA=" + d.userFile(user, "ca.crt"),
		"LOGIN_TLS=" + version, "OPENSSL_CONF=" + openssl,
	}
}

func (d dev) password(t *testing.T, user string) string {
	t.Helper()
	settings, err := config.ReadProperties([]byte(readFile(t, d.userFile(user, "librdkafka.properties"))))
	if err != nil {
		t.Fatal(err)
	}
	return settings["sasl.password"]
}

// Real clients authenticate over TLS 1.2 and 1.3, append, and read with a group. They report a wrong
// password, role or CA.
func TestRealClients(t *testing.T) {
	inTurn(t, asking)
	programs := clients(t)
	if _, err := exec.LookPath("kcat"); err == nil {
		programs["kcat"] = program{"sh", "clients/kcat.sh"}
	}
	d, other := startDev(t, "--tls", "--voters", "1", "--observers", "0"), t.TempDir()
	quorum().output(t, "certificate", other, "--cluster-id", newUUID())
	quorum().output(t, "certificate", filepath.Join(d.dir, "access"), "--user", "reader", "--role", "read")
	eventually(t, time.Minute, func() string {
		if _, stderr, err := quorum().run(t, "read", "--bootstrap", d.bootstrap, "--command-config", d.userFile("reader", "client.properties")); err != nil {
			return "the member to know the new user: " + stderr
		}
		return ""
	})
	for name, p := range programs {
		t.Run(name, func(t *testing.T) {
			start := func(t *testing.T, login program, scenario ...string) *process {
				return slices.Concat(login, p).start(t, name, append([]string{d.bootstrap, "__cluster_metadata"}, scenario...)...)
			}
			for _, version := range []string{"TLSv1.2", "TLSv1.3"} {
				t.Run(version, func(t *testing.T) {
					reader := start(t, d.login(t, "reader", version), "member", name+version)
					start(t, d.login(t, "dev", version), "one").Says(t, `(?m)^ok$`)
					reader.Says(t, heardRecord.String())
				})
			}
			for wrong, test := range map[string]struct {
				login program
				says  string
			}{
				"password":  {append(d.login(t, "dev", "TLSv1.3"), "LOGIN_PASSWORD=wrong"), `(?i)authentication.?(failed|error)|failed authentication`},
				"role":      {d.login(t, "reader", "TLSv1.3"), `(?i)authoriz`},
				"authority": {append(d.login(t, "dev", "TLSv1.3"), "LOGIN_CA="+filepath.Join(other, "ca.crt")), `(?i)certificate|SSL handshake failed`},
			} {
				t.Run("wrong "+wrong, func(t *testing.T) { t.Log(start(t, test.login, "one").Says(t, test.says)) })
			}
		})
	}
}

func TestKcatTakesTheFileOfAUserAsItIs(t *testing.T) {
	need.Program(t, "kcat")
	inTurn(t, asking)
	d := startDev(t, "--tls", "--voters", "1", "--observers", "0")
	kcat := program{"kcat", "-F", d.userFile("dev", "librdkafka.properties"), "-t", "__cluster_metadata"}
	kcat.output(t, "-P", "-k", "key", writeFile(t, "value", "by-kcat"))
	if got := kcat.output(t, "-C", "-e"); !strings.Contains(got, "by-kcat") {
		t.Errorf("read %q, want by-kcat", got)
	}
}

// Kafka's tools describe the quorum, add a voter and remove it, using a user's files unchanged.
func TestKafkasToolsAdminister(t *testing.T) {
	inTurn(t, asking)
	d := startDev(t, "--tls")
	password, certificate := d.userFile("dev", "client.properties"), d.userFile("dev", "admin.properties")
	quorum().output(t, "append", "k", "by-quorum", "--bootstrap-server", d.bootstrap, "--command-config", password)
	// add-controller reads the new voter's configuration and its own from one file.
	newcomer := writeFile(t, "newcomer.properties", readFile(t, filepath.Join(d.dir, "1000.properties")), readFile(t, certificate),
		"process.roles=controller", "controller.listener.names=CONTROLLER")
	client := " --bootstrap-server " + d.bootstrap + " --topic __cluster_metadata --command-config " + password
	tool := func(file, command string) string {
		return fmt.Sprintf("MetadataQuorumCommand --bootstrap-controller %s --command-config %s %s", d.controller, file, command)
	}
	runTools(t, []toolCall{
		{"consumer.ConsoleConsumer" + client + " --from-beginning --max-messages 1", "by-quorum"},
		{"GetOffsetShell" + client, "__cluster_metadata:0:[1-9]"},
		{tool(certificate, "describe --status"), `CurrentObservers:.*"id": ?1000`},
		{tool(newcomer, "add-controller"), "Added controller 1000"},
		{tool(certificate, "describe --status"), `CurrentVoters:.*"id": ?1000`},
	})
	// The new voter reports its other listeners half a second later, and a removal at that moment is
	// refused. Starting a new JVM takes longer than that.
	runTools(t, []toolCall{
		{tool(certificate, "remove-controller --controller-id 1000 --controller-directory-id "+directoryID(t, filepath.Join(d.dir, "1000"))), "Removed .*1000"},
		{tool(certificate, "describe --status"), `CurrentVoters: *\[(\{"id": ?[012],[^}]*\},? ?){3}\]`},
	})
}
