// Package clientconfig reads a client.properties file as Kafka's Java tools do: addresses, TLS and
// SCRAM credentials. client.Load and the flag --command-config use it.
//
// Errors never quote a value that may be a password or a key.
//
// Do not rely on this package: it may change with any release.
package clientconfig
