// Package clientconfig reads a client.properties file as Kafka's Java tools do: addresses, TLS and SCRAM credentials. It is
// behind client.Load and the flag --command-config.
//
// Errors never quote a value, which may be a password or a key.
//
// Do not rely on this package: it may change with any release.
package clientconfig
