// Package compose tests the Compose files and the Helm chart by running their containers as local
// processes, with addresses instead of names.
//
// Guarantees: each process gets the files' settings, except for addresses, data directories and
// user-supplied values.
//
// Not guaranteed: the behaviour of a container engine or of Kubernetes. Helm, Debian's
// docker-compose and the Kubernetes schemas validate the files.
//
// Concurrency: tests run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package compose
