// Package manual follows README and the pages in docs/: it runs each block of commands in a shell,
// gives each settings file to the program, and runs each sample program against a node.
//
// A "text" block directly after a command is its expected standard output. There, <name> stands for
// one variable word, and "..." for the rest of a line or, alone, for any lines. After a change of
// output, "go test ./interop/product/manual -args -rewrite" updates those blocks; read the diff.
//
// A block whose first line is a comment such as "# on each node" runs once for each of those hosts.
// A host is a loopback address with its own directories, and a shell function plays systemctl.
//
// Guarantees: a command that fails or prints something else fails its page's test. A block that
// cannot run here is listed with the reason, and its flags are still checked.
//
// Not guaranteed: commands and claims in running text.
//
// Concurrency: pages run in parallel, each with its own nodes and ports.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package manual
