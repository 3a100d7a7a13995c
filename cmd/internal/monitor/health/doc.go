// Package health turns what a node knows, and the age of that knowledge, into a verdict. The
// command line, the health routes, the metrics and the web UI all render that verdict.
//
// Guarantees: the verdict is ok only if the node is ready, every member has answered within the
// last seconds, and no rule finds anything. One cause yields one problem, which names the nodes.
//
// Not guaranteed: that two nodes agree. Each reports its own view, so a node that is cut off
// reports a lost quorum while the others report one unreachable node.
//
// Concurrency: the functions are pure. They read no clock, do no I/O and do not change their input.
package health
