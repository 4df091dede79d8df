package sim

import (
	"testing"

	"github.com/anishathalye/porcupine"
)

func TestLinearizabilityCheckGivesUpOnlyAtItsLimit(t *testing.T) {
	for _, tc := range []struct {
		name       string
		puts, read int
		want       porcupine.CheckResult
	}{
		{"a value that was put", 3, 1, porcupine.Ok},
		{"a value that was never put", 3, 99, porcupine.Illegal},
		{"too many orders to try", 50, 99, porcupine.Unknown},
	} {
		t.Run(tc.name, func(t *testing.T) {
			// Concurrent puts of the values 1 to tc.puts, and then one get.
			operations := []porcupine.Operation{{Input: operation{}, Output: tc.read, Call: 2, Return: 3}}
			for i := range tc.puts {
				operations = append(operations, porcupine.Operation{Input: operation{put: true, value: i + 1}, Call: 0, Return: 1})
			}
			if got := checkLinearizable(register, operations, 10_000); got != tc.want {
				t.Errorf("result = %s, want %s", got, tc.want)
			}
		})
	}
}
