package need

import "os"

// Uncached keeps Go from reusing the result of this package's tests. A test must call it if it runs
// a program that reads the repository, because Go tracks only what the test process itself reads.
//
// Go does track variables, and the Makefile and hack/tools/go give this one a new value in each run.
// Tracking starts with the first test, so a call in TestMain has no effect.
func Uncached() { _ = os.Getenv("KRAFT_TEST_RUN") }
