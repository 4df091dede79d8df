package report

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/internal/testing/pasted"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestAdviceForAnEarlierBackupTakesNamesAsText(t *testing.T) {
	for _, name := range pasted.Hostile {
		s := appending(fixture.Now, 1)
		s.Quorum.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: v1alpha1.BackupLocation{URL: "s3://b/" + name}}
		s.Backup = observe.Backup{Live: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "q-backup"}}, State: &status.Backup{EarlierHistory: name}}
		_, command, _ := strings.Cut(earlierBackup(s), "Once you no longer need it: ")
		want := []string{"kubectl", "exec", "-n", s.Quorum.Namespace, "q-backup", "--", "/quorum", "backup", "delete", "s3://b/" + name, "--history=" + name}
		if got := pasted.Run(t, command); len(got) != 1 || !slices.Equal(got[0], want) {
			t.Errorf("%s runs %q, want %q", command, got, want)
		}
	}
}
