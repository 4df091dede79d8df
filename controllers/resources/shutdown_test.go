package resources

import (
	"errors"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/config"
)

func TestTheDefaultShutdownDelayFitsTheGracePeriod(t *testing.T) {
	for spec, want := range map[string]string{
		`{}`: "15s",
		`{podTemplate: {spec: {terminationGracePeriodSeconds: 10}}}`:  "2.5s",
		`{podTemplate: {spec: {terminationGracePeriodSeconds: 600}}}`: "15s",
	} {
		mq := orders(spec)
		stored := render(t, mq)
		c := MemberPod(mq, stored, plan.CreateMemberPod{}).Spec.Containers[0]
		if !slices.Contains(c.Env, corev1.EnvVar{Name: config.ShutdownDelayVariable, Value: want}) || c.Lifecycle != nil {
			t.Errorf("%s: got the variables %v and the hooks %v, want a delay of %s and no hook", spec, c.Env, c.Lifecycle, want)
		}
		if text := encode(stored); strings.Contains(strings.ToLower(text), "shutdown") {
			t.Errorf("%s: the revision has the delay: %s", spec, text)
		}
	}
}

func TestAShutdownDelayThatDoesNotFitIsRejected(t *testing.T) {
	const tooLong = `config: {shutdown.delay.ms: "40000"}`
	for spec, want := range map[string]string{
		tooLong: "spec.config: shutdown.delay.ms is 40000, which is more than half of the Pod's grace period: " +
			"lower it to 30000, or set terminationGracePeriodSeconds to 80 in the podTemplate",
		`observers: {` + tooLong + `}`: "spec.observers.config: shutdown.delay.ms is 40000",

		`config: {shutdown.delay.ms: "30000"}`:                                        "",
		`{` + tooLong + `, podTemplate: {spec: {terminationGracePeriodSeconds: 80}}}`: "",
	} {
		_, err := Render(orders(spec), "cluster", "quorum:1")
		_, invalid := errors.AsType[*InvalidConfigError](err)
		if (want == "" && err != nil) || (want != "" && (!invalid || !strings.HasPrefix(err.Error(), want))) {
			t.Errorf("%s: got %v, want %q", spec, err, want)
		}
	}
}

func TestTheBackupOutlivesTheVoters(t *testing.T) {
	const backup = `backup: {url: "s3://b"}`
	for spec, want := range map[string]struct{ sleep, grace int64 }{
		backup: {sleep: 22, grace: 60},
		`{config: {shutdown.delay.ms: "1500"}, ` + backup + `}`:  {sleep: 9, grace: 60},
		`{config: {shutdown.delay.ms: "30000"}, ` + backup + `}`: {sleep: 37, grace: 74},

		`backup: {url: "s3://b", podTemplate: {spec: {terminationGracePeriodSeconds: 30}}}`: {sleep: 15, grace: 30},
	} {
		s := backupPod(t, spec).Spec
		sleep, grace := s.Containers[0].Lifecycle.PreStop.Sleep.Seconds, *s.TerminationGracePeriodSeconds
		if sleep != want.sleep || grace != want.grace {
			t.Errorf("%s: the backup sleeps for %d of %d s, want %+v", spec, sleep, grace, want)
		}
	}
}
