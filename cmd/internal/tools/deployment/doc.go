// Package deployment writes the files of a protected deployment from deployment.yaml: each host's settings,
// certificates and secrets, or each site's values for the chart, and the files of sidecars, operators and Prometheus.
//
// Guarantees: a description with an error writes nothing. Writing again keeps the node ids, and the secrets unless
// the file asks for a step of their rotation. Repeating a step changes nothing. The settings pass the validation of a node.
//
// Not guaranteed: that the hosts, the witness or the place of the backups exist. The nodes report that.
//
// Concurrency: Plans need different directories.
package deployment
