// Package tutorial tests docs/tutorial.md. The test runs the page's sh blocks on real Pods, and compares what each prints with the
// text block after it. `make tutorial` runs the test, and `make tutorial RECORD=1` rewrites the output that no longer matches.
//
// The script shell starts the cluster, both for the test and for a reader who has no other.
package tutorial
