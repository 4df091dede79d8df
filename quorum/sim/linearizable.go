package sim

import "github.com/anishathalye/porcupine"

// maxCheckSteps limits one linearizability check, whose search can take exponential time. It is a number of
// steps instead of a timeout, so that a seed has the same result on a busy machine.
const maxCheckSteps = 30_000_000

// checkLinearizable searches for an order of the operations that the model accepts. It returns
// porcupine.Unknown if the search needs more than maxSteps steps of the model.
func checkLinearizable(model porcupine.Model, operations []porcupine.Operation, maxSteps int) porcupine.CheckResult {
	steps := 0
	limited := model
	limited.Step = func(state, input, output any) (bool, any) {
		steps++
		if steps > maxSteps {
			return false, state // with no step allowed, the search backtracks to its start and ends
		}
		return model.Step(state, input, output)
	}
	switch {
	case porcupine.CheckOperations(limited, operations):
		return porcupine.Ok
	case steps > maxSteps:
		return porcupine.Unknown
	default:
		return porcupine.Illegal
	}
}
