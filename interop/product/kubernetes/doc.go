// Package kubernetes tests the Helm chart under Kubernetes' controllers, with traffic behind a sidecar.
//
// Each site is a Kubernetes cluster. Helm, kubectl, etcd, the API server, the controller manager and
// the scheduler are the real programs. The tests stand in for the kubelet, the volume provisioner,
// DNS, Services and load balancers. A container is a process with its pod's network namespace, root
// directory and user.
//
// Guarantees: the tests run in network, mount and process namespaces of their own, which needs root.
// A pod reaches the other cluster only through a load balancer.
//
// Not guaranteed: the behaviour of a container engine, a network plugin, a storage driver or a cloud.
// Network policies and resource limits are not enforced, and changed Secrets do not reach running pods.
//
// Concurrency: tests run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package kubernetes
