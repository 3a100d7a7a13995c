// Package keycloak runs Keycloak for black-box tests. It needs Java and Maven, and takes about a
// minute to start.
//
// Guarantees: the server listens on loopback only, keeps its database in memory, and ends with its
// test.
//
// Not guaranteed: TLS, or any setting that production needs.
//
// Concurrency: several tests may each start their own.
package keycloak
