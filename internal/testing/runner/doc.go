// Package runner starts real programs in the background of a test, on Linux.
package runner
