package envtest_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/cli"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// Each spec follows the advice of the conditions, and checks that no record is lost.
var _ = Describe("After a disaster", Label("backup"), long, func() {
	const setLatest = "set spec.restore to {}"
	const setHistory = `kubectl delete mq .*, set spec.restore.history to (\S+) and spec.restore.validUntil`
	var manifest *quorumBuilder
	var mq *v1alpha1.MetadataQuorum
	var store string // the directory behind the backup's PVC

	BeforeEach(func(ctx SpecContext) {
		ns := newNamespace(ctx)
		startOperator(ctx, ns)
		manifest = testQuorum(ns, "q").voters(1)
		manifest.Spec.Storage = &v1alpha1.StorageSpec{WhenDeleted: new(v1alpha1.Delete)}
		manifest.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: backupLocation(ctx, ns), Interval: &metav1.Duration{Duration: time.Second}}
		mq = manifest.create(ctx)
		expectCurrent(ctx, mq)
		appendOne(ctx, mq, "old")
		expectBackedUp(ctx, mq, status.BackupCurrent)
		var pvc corev1.PersistentVolumeClaim
		Expect(c.Get(ctx, client.ObjectKey{Namespace: ns, Name: "backups"}, &pvc)).To(Succeed())
		store = runner.VolumeDir(&pvc)
	})

	applyAgain := func(ctx context.Context) {
		GinkgoHelper()
		deleteEverything(ctx, mq)
		mq = manifest.create(ctx)
	}

	// A quorum that has the backup from its creation would stall instead.
	startEmptyAndAddBackup := func(ctx context.Context) {
		GinkgoHelper()
		backup := manifest.Spec.Backup
		manifest.Spec.Backup = nil
		mq = manifest.create(ctx)
		expectCurrent(ctx, mq)
		manifest.Spec.Backup = backup
		change(ctx, mq, func(mq *v1alpha1.MetadataQuorum) { mq.Spec.Backup = backup.DeepCopy() })
	}

	It("a quorum that started empty by accident gets its data back", func(ctx SpecContext) {
		deleteEverything(ctx, mq)
		startEmptyAndAddBackup(ctx)
		message := backedUp(expectBackedUp(ctx, mq, status.BackupAmbiguous)).Message
		Expect(message).To(MatchRegexp(setHistory))
		eventuallyEvents(ctx, mq, "EarlierBackupFound").Should(ConsistOf(message))

		By("running the command that shows what the earlier history holds")
		_, command, _ := strings.Cut(message, " -- /quorum ")
		Eventually(func() string { // it refuses a history that was written in the last ten seconds
			var out strings.Builder
			cli.Run(ctx, cli.Env{
				Args: strings.Fields(command), Stdout: &out, Stderr: &out, FS: vfs.Mount(vfs.OS, map[string]string{"/backups": store}),
				LookupEnv: func(string) (string, bool) { return "", false },
			})
			return out.String()
		}).WithContext(ctx).WithPolling(time.Second).Should(ContainSubstring("add --confirm"))

		manifest.Spec.Restore = &v1alpha1.RestoreSpec{}
		applyAgain(ctx)
		expectCurrent(ctx, mq)
		Expect(readAll(ctx, mq, "old")).To(ContainElement("old"))
		expectBackedUp(ctx, mq, status.BackupCurrent)
	}, SpecTimeout(4*time.Minute))

	It("a quorum that started empty, and that apply --watch has filled, gets its data back", func(ctx SpecContext) {
		dir := filepath.Join(GinkgoT().TempDir(), "current")
		Expect(os.Symlink(GinkgoT().TempDir(), dir)).To(Succeed())
		Expect(os.WriteFile(filepath.Join(dir, "route"), []byte("from Git"), 0o600)).To(Succeed())
		deleteEverything(ctx, mq)
		watching, stop := context.WithCancel(ctx)
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		bootstrap := "--bootstrap-server=q-bootstrap." + mq.Namespace + ".svc:9092"
		writer.Go(func() {
			cli.Run(watching, cli.Env{
				Args:   []string{"apply", dir, "--prefix=routes/", "--watch", bootstrap},
				Stdout: GinkgoWriter, Stderr: GinkgoWriter, FS: vfs.OS, Dial: runner.Dial, LookupEnv: func(string) (string, bool) { return "", false },
			})
		})
		startEmptyAndAddBackup(ctx)
		Expect(readAll(ctx, mq, "from Git")).To(HaveLen(1))
		filled := time.Now()
		live := awaitQuorum(ctx, mq, time.Minute, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(backedUp(live).Reason).To(Equal(status.BackupAmbiguous))
			g.Expect(time.Since(filled)).To(BeNumerically(">", 5*manifest.Spec.Backup.Interval.Duration), "the backup has the route")
		})
		advice := regexp.MustCompile(setHistory).FindStringSubmatch(backedUp(live).Message)
		Expect(advice).To(HaveLen(2), backedUp(live).Message)

		manifest.Spec.Restore = &v1alpha1.RestoreSpec{History: &advice[1], ValidUntil: new(metav1.NewTime(time.Now().Add(time.Hour)))}
		applyAgain(ctx)
		expectCurrent(ctx, mq)
		Expect(readAll(ctx, mq, "old")).To(ContainElement("old"))
	}, SpecTimeout(4*time.Minute))

	It("a quorum that has moved to another location is restored from there, and reuses no offset", func(ctx SpecContext) {
		from := manifest.Spec.Backup.BackupLocation
		manifest.Spec.Backup.URL = "file:///moved"
		manifest.Spec.Restore = &v1alpha1.RestoreSpec{From: &from, ValidUntil: new(metav1.NewTime(time.Now().Add(time.Hour)))}
		applyAgain(ctx)
		first := expectCurrent(ctx, mq).Status.Restore
		eventuallyEvents(ctx, mq, "Restored").Should(ConsistOf(ContainSubstring(setLatest)))
		appendOne(ctx, mq, "new")
		expectBackedUp(ctx, mq, status.BackupCurrent)

		By("applying the manifest after validUntil")
		manifest.Spec.Restore.ValidUntil = new(metav1.NewTime(time.Now().Add(-time.Hour)))
		applyAgain(ctx)
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonRestoreExpired)).To(ContainSubstring(setLatest))
		change(ctx, mq, func(mq *v1alpha1.MetadataQuorum) { mq.Spec.Restore = &v1alpha1.RestoreSpec{} })
		expectCurrent(ctx, mq)
		Expect(readAll(ctx, mq, "new")).To(ContainElements("old", "new"))

		By("choosing the older location on purpose")
		manifest.Spec.Restore.ValidUntil = new(metav1.NewTime(time.Now().Add(time.Hour)))
		applyAgain(ctx)
		Expect(expectCurrent(ctx, mq).Status.Restore.NextOffset).To(BeNumerically(">", first.NextOffset))
	}, SpecTimeout(4*time.Minute))

	It("a quorum that hibernated under load has every acknowledged record in its backup", func(ctx SpecContext) {
		Expect(patchSpec(ctx, mq, `voters: {replicas: 3}`)).To(Succeed())
		Expect(expectCurrent(ctx, mq).Status.Quorum.Size).To(BeEquivalentTo(3))
		writes := startAppender(ctx, mq)
		appendOne(ctx, mq, "new")
		Expect(patchSpec(ctx, mq, `hibernated: true`)).To(Succeed())
		Expect(backedUp(expectCurrent(ctx, mq)).Reason).To(Equal(v1alpha1.ReasonBackupComplete))
		Expect(eventsOf(ctx, mq, "BackupFailing")).To(BeEmpty())
		writes.Close()

		manifest.Spec.Restore = &v1alpha1.RestoreSpec{}
		applyAgain(ctx)
		expectCurrent(ctx, mq)
		appendOne(ctx, mq, "after")
		writes.ForgiveErrors() // appends fail while the members stop
		writes.expectAllKept(ctx, mq)
	}, SpecTimeout(4*time.Minute))

	It("a quorum that hibernated while its store failed has lost nothing", func(ctx SpecContext) {
		dir, away := filepath.Join(store, "q"), filepath.Join(store, "away")
		Expect(os.Rename(dir, away)).To(Succeed())
		Expect(os.WriteFile(dir, nil, 0o600)).To(Succeed())
		appendOne(ctx, mq, "new")
		Expect(patchSpec(ctx, mq, `hibernated: true`)).To(Succeed())
		expectCurrent(ctx, mq)
		Expect(backedUp(expectBackedUp(ctx, mq, v1alpha1.ReasonBackupIncomplete)).Message).To(ContainSubstring("only on the PVCs"))
		eventuallyEvents(ctx, mq, "BackupFailing").Should(ContainElement(ContainSubstring("only on the PVCs")))

		By("repairing the store")
		Expect(os.Remove(dir)).To(Succeed())
		Expect(os.Rename(away, dir)).To(Succeed())
		expectBackedUp(ctx, mq, v1alpha1.ReasonBackupComplete)
		Expect(podsOf(ctx, mq)).To(BeEmpty())

		manifest.Spec.Restore = &v1alpha1.RestoreSpec{}
		applyAgain(ctx)
		expectCurrent(ctx, mq)
		Expect(readAll(ctx, mq, "new")).To(ContainElements("old", "new"))
	}, SpecTimeout(4*time.Minute))
})

// deleteEverything deletes a quorum with storage.whenDeleted: Delete, and waits until its Pods and PVCs are gone.
func deleteEverything(ctx context.Context, mq *v1alpha1.MetadataQuorum) {
	GinkgoHelper()
	Expect(c.Delete(ctx, mq)).To(Succeed())
	Expect(runner.CollectGarbage(ctx, mq.Namespace)).To(Succeed())
	Eventually(func(g Gomega) {
		g.Expect(podsOf(ctx, mq)).To(BeEmpty())
		g.Expect(claimsOf(ctx, mq)).To(BeEmpty())
	}).WithContext(ctx).Should(Succeed())
}
