// Package compose tests the Compose files and the Helm chart by running their containers as local
// processes, with addresses instead of names.
//
// Guarantees: each process gets the files' settings, except for addresses, data directories and
// user-supplied values.
//
// Not guaranteed: the behaviour of a container engine, a kubelet or Kubernetes' controllers. Helm,
// docker-compose and a real kube-apiserver check only that the files are accepted. Package kubernetes
// runs the chart under the controllers.
//
// Concurrency: tests run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package compose
