// Package compose plays the compose file and the Helm chart: their containers run as processes on this machine, with addresses in the place of names.
//
// Guarantees: what a container is started with is what the files say, but for addresses, data folders and what the user sets.
//
// Not guaranteed: anything about an engine of containers, or about Kubernetes. Helm, Debian's
// docker-compose and the schemas of Kubernetes judge the files' form.
//
// Concurrency: tests run one by one.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package compose
