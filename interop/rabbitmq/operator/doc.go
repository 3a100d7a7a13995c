// Package operator tests the broker under RabbitMQ's operators for Kubernetes: the pod that the
// cluster operator renders, and the requests that the messaging topology operator sends.
//
// Guarantees: a pod has the files, variables, probes and hook of the cluster operator of August
// 2026, and the switching image's entry point. It runs as user 999 on a read-only root, in its own
// namespaces, on a bridge without a route out. It gets a new address at each start. The tests of
// pods need root.
//
// Not guaranteed: the behaviour of the operators, a kubelet or Kubernetes' DNS, none of which runs.
// Names resolve through /etc/hosts, and the host's root stands in for the image's Debian.
//
// Concurrency: tests run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package operator
