// Command vet runs the analyzers of go vet on source files. Unlike go vet, it does not compile the
// dependencies first, which saves minutes for each GOOS that the build cache lacks.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
