package access

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const (
	generatedApp = `{name: app, role: Append}`
	chosenApp    = `{name: app, role: Append, passwordSecretName: mine}`
)

// withTime returns the entry with a field that holds a time.
func withTime(entry, field string, t time.Time) string {
	return fmt.Sprintf("%s, %s: '%s'}", entry[:len(entry)-1], field, t.Format(time.RFC3339))
}

// choosing returns a quorum whose user app has just got the password "chosen", and its generated one.
func choosing(t *testing.T) (w *world, generated string) {
	w = secured(t)
	generated = w.password("app")
	w.Passwords["app"] = Password{Text: "chosen"}
	w.list(chosenApp, isSecured)
	return w, generated
}

func TestARevertOfAChosenPasswordCutsOffNoClient(t *testing.T) {
	w, generated := choosing(t)
	for _, entry := range []string{generatedApp, chosenApp, generatedApp} {
		w.list(entry, isSecured)
		w.expectLogin("app", generated, true)
		w.expectLogin("app", "chosen", true)
	}

	w.Now = w.Now.Add(previousPasswordTTL)
	w.until(isSecured, spreads)
	w.expectLogin("app", generated, true)
	w.expectLogin("app", "chosen", false)
}

func TestRevertsThatOutrunTheMembersCutOffNoClient(t *testing.T) {
	w, generated := choosing(t)
	for _, entry := range []string{generatedApp, chosenApp, generatedApp, chosenApp} {
		w.Spec.Users = usersOf(entry)
		w.reconcile()
		for _, password := range []string{generated, "chosen"} {
			if !(credential{user: "app", password: password}).worksWith(w.memberFiles(), w.Now) {
				t.Fatalf("after %s, the members refuse %s", entry, password)
			}
		}
	}
}

func TestARevertReturnsToNoPasswordThatIsTooOldOrHasEnded(t *testing.T) {
	for name, revert := range map[string]func(*world){
		"before rotateBefore": func(w *world) {
			beforeTheRevert := w.Now
			w.Now = w.Now.Add(time.Hour)
			w.list(generatedApp, isSecured)
			w.list(withTime(generatedApp, "rotateBefore", beforeTheRevert), isSecured)
		},
		"after seven days": func(w *world) {
			w.Now = w.Now.Add(previousPasswordTTL)
			w.list(generatedApp, isSecured)
		},
		"after a second choice": func(w *world) {
			w.Passwords["app"] = Password{Text: "second"}
			w.list(chosenApp, isSecured)
			w.list(generatedApp, isSecured)
		},
		"after the theft of the CA": func(w *world) {
			w.distrust()
			w.run(4 * spreads)
			w.list(generatedApp, isSecured)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, generated := choosing(t)
			revert(w)
			if got := w.password("app"); got == generated || got == "chosen" {
				t.Errorf("the password is %s again", got)
			}
		})
	}
}

func TestRotateBeforeInPlaceOfAChosenPasswordEndsTheGeneratedOne(t *testing.T) {
	w, generated := choosing(t)
	w.list(withTime(generatedApp, "rotateBefore", w.Now), isSecured)
	w.expectLogin("app", generated, false)
	w.expectLogin("app", "chosen", true)
}

func TestEachRotationIsAnnouncedOnceWithItsEnd(t *testing.T) {
	w := secured(t)
	w.Passwords["app"] = Password{Text: "chosen"}
	var want []Rotation
	change := func(entry string, endsEarlier bool) {
		want = append(want, Rotation{User: "app", PreviousUntil: w.Now.Add(previousPasswordTTL), EndsEarlier: endsEarlier})
		w.list(entry, isSecured)
	}

	change(chosenApp, false)
	change(generatedApp, false)
	change(withTime(generatedApp, "rotateBefore", w.Now), true)
	if diff := cmp.Diff(want, w.rotated); diff != "" {
		t.Errorf("the announced rotations (-want +got):\n%s", diff)
	}
}
