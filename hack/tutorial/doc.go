// Package tutorial runs the manual's commands on real Pods, from the pages themselves.
//
// `make tutorial` runs the sh blocks of docs/tutorial.md, and compares what each prints with the text block after it.
// `make tutorial RECORD=1` rewrites the output that no longer matches.
//
// `make procedures` runs the procedures of the other pages that delete, rescue or expose data, and
// `make procedures RUN='Orphan|Restore'` some of them. Each leaves its transcript in dist/tutorial.
// Start reading at their table in procedures_test.go. manual_test.go takes the blocks from the
// pages, user.bash has the functions that cause faults and check the results, and runner_test.go
// gives each procedure a namespace and a terminal. teams_test.go and teams.bash run the three teams of
// the Traefik example, and serve_test.go and serve.bash a Python program beside `quorum serve`.
//
// The script shell starts the cluster, both for the tests and for a reader who has no other.
package tutorial
