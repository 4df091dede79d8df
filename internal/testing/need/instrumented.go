//go:build race || invariants

package need

const instrumented = true
