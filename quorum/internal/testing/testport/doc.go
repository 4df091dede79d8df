// Package testport gives tests ports that stay free while a member restarts. That is not true of a
// port that the kernel chose: while the member is down, the kernel may give it to any listener or
// connection on the machine.
//
// Others may not rely on this package: it may change with any release.
package testport
