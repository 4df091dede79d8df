package main

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
)

// clientPod mounts a user's Secret, as an application does. The image has no shell, so it follows the log to stay alive.
const clientPod = `
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: client
    image: %[2]s
    command: [/quorum, read, --follow, --from=latest, --timeout=1h, "--bootstrap=%[1]s-bootstrap:9092", --command-config=/ops/client.properties]
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    volumeMounts: [{name: ops, mountPath: /ops}]
  volumes: [{name: ops, secret: {secretName: %[1]s-user-ops}}]
`

// startClient starts a Pod from which the user can try an encrypted quorum. The members' Pods have no
// user's password.
func (d *demo) startClient(ctx context.Context) error {
	command := exec.CommandContext(ctx, "kubectl", "apply", "-n", d.Namespace, "-f", "-") //nolint:gosec // the namespace of our own command line
	command.Stdin = strings.NewReader(fmt.Sprintf(clientPod, d.Name, d.NewImage))
	if _, err := d.Show(command); err != nil {
		return fmt.Errorf("start the Pod client: %w", err)
	}
	return d.Kubectl(ctx, "wait", "pod/client", "-n", d.Namespace, "--for=condition=Ready", "--timeout=120s")
}

// next says what to try on the quorum that the demo leaves running. Each line works as
// it is printed: .ci/run pastes them into a shell.
func (d *demo) next(kubectl, cleanup string) {
	pod := d.Name + "-0"
	user := ""
	admin := ""
	if d.Encrypted {
		pod = "client"
		user = " --command-config /ops/client.properties"
		admin = " --command-config /ops/admin.properties"
	}
	quorum := fmt.Sprintf("%s exec -n %s %s -- /quorum", kubectl, d.Namespace, pod)
	onNode := strings.TrimSuffix(kubectl, "kubectl") // this program runs where kubectl does
	readFile := fmt.Sprintf("%scat %s/%s", onNode, d.Files.Root, routesFile)
	fmt.Fprintf(d.Out, `
The quorum runs on. Three things to try:

# change a file, and read it in the application's Pod (from its node, because the image has no cat)
%[1]s put routes/routes.yaml $'hello.example.com\n' --bootstrap %[2]s-bootstrap:9092%[5]s
%[8]s

# move the leader: appends pause for some milliseconds, and none is lost
%[1]s handoff --bootstrap-controller %[2]s-0.%[2]s-peers:9093%[6]s

# restart every member, one after the other, and watch it (end with Ctrl-C)
%[3]s patch mq %[2]s -n %[4]s --type=merge -p '{"spec":{"rollout":{"restartedAt":"'$(date -u +%%FT%%TZ)'"}}}'
%[3]s get mq %[2]s -n %[4]s --watch

%[7]s removes all of it.
`, quorum, d.Name, kubectl, d.Namespace, user, admin, cleanup, readFile)
}
