package resources

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

func backupPod(t *testing.T, spec string) *corev1.Pod {
	t.Helper()
	pod, err := BackupPod(orders(spec), BackupOptions{Image: "operator:2"})
	if err != nil {
		t.Fatal(err)
	}
	return pod
}

func secretsOf(pod *corev1.Pod) (names []string) {
	for _, v := range pod.Spec.Volumes {
		if v.Secret != nil {
			names = append(names, v.Secret.SecretName)
		}
	}
	return names
}

func TestBackupPod(t *testing.T) {
	pod := backupPod(t, `
topic: flags
podTemplate: {spec: {nodeSelector: {pool: a}, containers: [{name: sidecar, image: s}]}}
backup: {url: "s3://b/orders", endpoint: "https://s3.example.com", region: r, secretName: s3, encryptionSecretName: key, retention: 0s}`)
	want := "backup run s3://b/orders --endpoint=https://s3.example.com --region=r --credentials-dir=/run/kraft-operator/s3 " +
		"--key-file=/run/kraft-operator/encryption/keys --bootstrap-controller=orders-peers.shop.svc:9093 --writer=7c9e6679 " +
		"--name=shop/orders --node-id=9999 --scratch=/var/lib/quorum --health=:8080 --topic=flags --retention=0s"
	if got := strings.Join(pod.Spec.Containers[0].Args, " "); got != want {
		t.Errorf("arguments\n got %s\nwant %s", got, want)
	}
	s := pod.Spec
	if len(s.Containers) != 1 || s.NodeSelector["pool"] != "a" || s.Affinity != nil || s.TopologySpreadConstraints != nil ||
		s.ServiceAccountName != "orders-backup" || !slices.Equal(secretsOf(pod), []string{"s3", "key"}) || ClaimOf(pod) != "" {
		t.Errorf("spec: %s", encode(s))
	}
	for _, selector := range []map[string]string{memberSelector("orders"), poolSelector("orders", v1alpha1.PoolObservers), poolSelector("orders", v1alpha1.PoolVoters)} {
		if labels.SelectorFromSet(selector).Matches(labels.Set(pod.Labels)) {
			t.Errorf("%v selects the backup", selector)
		}
	}
}

func TestOnlyChangesOfTheBackupReplaceItsPod(t *testing.T) {
	hash := func(spec string) string { return backupPod(t, spec).Annotations[AnnotationHash] }
	for spec, replaced := range map[string]bool{
		`{backup: {url: "s3://b"}, observers: {replicas: 3}, image: other, restore: {}}`: false,
		`backup: {url: "s3://c"}`: true,
		`backup: {url: "s3://b", serviceAccountAnnotations: {role: r}}`:      true,
		`backup: {url: "s3://b", podTemplate: {metadata: {labels: {a: b}}}}`: true,
	} {
		if (hash(spec) != hash(`backup: {url: "s3://b"}`)) != replaced {
			t.Errorf("%s: want replaced: %v", spec, replaced)
		}
	}
	_, err := BackupPod(orders(`backup: {url: "s3://b", podTemplate: {spec: {hostNetwork: true}}}`), BackupOptions{})
	if err == nil || !strings.HasPrefix(err.Error(), "spec.backup.podTemplate: spec.hostNetwork") {
		t.Errorf("got %v", err)
	}
}

func TestRestorePod(t *testing.T) {
	for spec, want := range map[string]string{
		`{backup: {url: "s3://b/orders"}, restore: {ifEmpty: StartEmpty}}`:                            "orders-backup: restore s3://b/orders --own=shop/orders --if-empty=start",
		`{backup: {url: "s3://b/orders"}, restore: {history: c.w, toOffset: 7}}`:                      "orders-backup: restore s3://b/orders --history=c.w --to-offset=7",
		`restore: {from: {url: "file:///a/b/", claimName: c}, toTime: "2026-12-26T11:00:00.5+01:00"}`: "orders-restore: restore /backups/a/b --to-time=2026-12-26T10:00:00.5Z",
	} {
		mq := orders(spec)
		pod := RestorePod(mq, render(t, mq), plan.CreateFormatPod{Cluster: "new", Initial: []plan.InitialVoter{{DirectoryID: "d"}}}, "operator:2", false)
		c := pod.Spec.Containers[0]
		got := pod.Spec.ServiceAccountName + ": " + strings.Join(c.Args, " ")
		if want += " --config=/etc/quorum/quorum.properties --cluster-id=new --directory-id=d"; got != want || c.Image != "operator:2" {
			t.Errorf("%s: image %s\n got %s\nwant %s", spec, c.Image, got, want)
		}
		if RestoreAccount(mq).GetName() != pod.Spec.ServiceAccountName {
			t.Errorf("%s: the ServiceAccount is not created", spec)
		}
	}
}

func restorePod(t *testing.T, spec string) *corev1.Pod {
	t.Helper()
	mq := orders(spec)
	return RestorePod(mq, render(t, mq), plan.CreateFormatPod{Cluster: "new", Initial: []plan.InitialVoter{{DirectoryID: "d"}}}, "operator:2", false)
}

func TestTheRestoreReachesTheStoreAsTheBackupDoes(t *testing.T) {
	const members = `
restore: {}
podTemplate:
  spec:
    nodeSelector: {pool: members}
    volumes: [{name: token, emptyDir: {}}]
    containers: [{name: quorum, env: [{name: HTTPS_PROXY, value: none}], volumeMounts: [{name: token, mountPath: /token}]}]
`
	const backup = `
backup:
  url: s3://b
  podTemplate:
    metadata: {labels: {egress: s3}}
    spec:
      nodeSelector: {pool: backups}
      volumes: [{name: token, secret: {secretName: token}}]
      containers:
      - name: quorum
        env: [{name: HTTPS_PROXY, value: proxy}]
        envFrom: [{secretRef: {name: s3}}]
        volumeMounts: [{name: token, mountPath: /token}]
`
	pod := restorePod(t, members+backup)
	c := pod.Spec.Containers[0]
	env, mounts := encode(c.Env), encode(c.VolumeMounts)
	if pod.Labels["egress"] != "s3" || len(c.EnvFrom) != 1 || strings.Contains(env, `"none"`) || !strings.Contains(env, `"proxy"`) ||
		!slices.Equal(secretsOf(pod), []string{"token"}) || len(pod.Spec.Volumes) != 3 || strings.Count(mounts, "/token") != 1 {
		t.Errorf("the Pod lacks a part of the backup's template, or has it twice: %s", encode(pod))
	}
	if pod.Spec.NodeSelector["pool"] != "members" {
		t.Errorf("the Pod, which binds a voter's PVC, has the node selector %v", pod.Spec.NodeSelector)
	}
	if RestoreWanted(orders(members+backup)).Hash == RestoreWanted(orders(members+`backup: {url: "s3://b"}`)).Hash {
		t.Error("a corrected template does not restart the restore")
	}
	invalid := restorePod(t, `{restore: {}, backup: {url: "s3://b", podTemplate: {spec: {volumes: [{name: data, emptyDir: {}}]}}}}`)
	if invalid.Spec.Volumes[0].PersistentVolumeClaim == nil {
		t.Errorf("an invalid template has replaced the voter's PVC: %s", encode(invalid.Spec.Volumes))
	}
}

func TestARestoreFromAnotherLocationAlsoListsItsOwn(t *testing.T) {
	for _, c := range []struct {
		backup, from, want string
		volumes            int
	}{
		{
			`url: "s3://new", secretName: new, addressing: VirtualHosted, encryptionSecretName: key`, `url: "s3://old", secretName: old`,
			" --backup-url=s3://new --backup-addressing=virtual-hosted --backup-credentials-dir=/run/kraft-operator/backup-s3", 4,
		},
		{`url: "file:///new", claimName: c`, `url: "file:///old", claimName: c`, " --backup-url=/backup-backups/new", 3},
		{`url: "s3://old"`, `url: "s3://old"`, "", 2},
		{`url: "s3://new", serviceAccountAnnotations: {role: new}`, `url: "s3://old", serviceAccountAnnotations: {role: old}`, "", 2},
	} {
		s := restorePod(t, fmt.Sprintf(`{backup: {%s}, restore: {from: {%s}}}`, c.backup, c.from)).Spec
		_, got, _ := strings.Cut(strings.Join(s.Containers[0].Args, " "), "--directory-id=d")
		if got != c.want || len(s.Volumes) != c.volumes {
			t.Errorf("%s: got %q and %d volumes, want %q and %d", c.backup, got, len(s.Volumes), c.want, c.volumes)
		}
	}
}

func TestCredentialsInAStoredURLReachNoPod(t *testing.T) {
	for _, url := range []string{"s3://KEY:SECRET@b/orders", "s3://KEY:SE/CRET@b", "s3://KEY@b"} {
		spec := fmt.Sprintf(`{backup: {url: %[1]q}, restore: {from: {url: %[1]q}}}`, url)
		for _, pod := range []*corev1.Pod{backupPod(t, spec), restorePod(t, spec)} {
			if args := strings.Join(pod.Spec.Containers[0].Args, " "); strings.Contains(args, "KEY") || strings.Contains(args, "CRET") {
				t.Errorf("%s: %s", url, args)
			}
		}
	}
	if url := "s3://b/team@example.com"; HideCredentials(url) != url {
		t.Errorf("%s becomes %s", url, HideCredentials(url))
	}
}

func TestTheBackupRequestsItsScratchSpaceByDefault(t *testing.T) {
	for template, want := range map[string]string{`{}`: "2Gi", `{spec: {containers: [{name: quorum, resources: {limits: {cpu: 1}}}]}}`: "0"} {
		pod := backupPod(t, `backup: {url: "s3://b", podTemplate: `+template+`}`)
		if got := pod.Spec.Containers[0].Resources.Requests.StorageEphemeral().String(); got != want {
			t.Errorf("%s: requests %s, want %s", template, got, want)
		}
	}
}
