package poll

import "github.com/kraft-operator/kraft-operator/controllers/internal/printable"

// Errors says why members did not respond to a poll, by node ID.
type Errors = map[int32]string

// errorBytesMax keeps an error short enough for a condition and an event.
const errorBytesMax = 200

func errorsOf(targets []Target, errs []error) Errors {
	texts := Errors{}
	for i, err := range errs {
		if err != nil {
			texts[targets[i].NodeID] = printable.Cut(err.Error(), errorBytesMax)
		}
	}
	return texts
}
