// Package flux tests that Flux's own apply and wait library understands a quorum's conditions. It is
// a separate module, so that the operator does not depend on that library.
package flux
