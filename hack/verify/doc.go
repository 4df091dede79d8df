// Package verify checks the documents against the code: links, commands, manifests, the file map,
// reasons, log keys, routes and the conformance index. It also checks that released names still
// exist. It contains only tests, which both `make verify` and `make test` run.
package verify
