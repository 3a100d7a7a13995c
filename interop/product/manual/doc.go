// Package manual follows README and the pages in docs/: it runs each block of commands in a shell,
// gives each settings file to the program, and runs each sample program against a node.
//
// A "text" block directly after a command is its expected standard output. There, <name> stands for
// one variable word, and "..." for the rest of a line or, alone, for any lines. After a change of
// output, "go test ./interop/product/manual -args -rewrite" updates those blocks; read the diff.
//
// A block whose first line is a comment such as "# on each node" runs once for each of those hosts.
// A host is a loopback address with its own directories, and a shell function plays systemctl. A
// block of settings is the whole file, unless its comment begins with "add to", which appends its
// lines, or with "set in", which replaces the lines of its keys.
//
// The pages for several hosts run as procedures, each a list of sections. A numbered step that
// begins with a link runs the linked section. With the build tag interop, the procedures also run on
// the full deployment, which is made by hand: TLS, backups, a standby and a witness. The declared
// deployment has a test of its own, which always runs.
//
// The test must do no more than a reader would, or it hides a missing step. The method prepare lists
// what it does because a section's running text asks for it.
//
// Guarantees: a command that fails or prints something else fails its page's test. A block that
// cannot run here is listed with the reason, and its flags are still checked. After each procedure
// on the full deployment, the sites are a protected pair again and have every message. Two sites
// are never both active after a block.
//
// Not guaranteed: commands and claims in running text.
//
// Concurrency: pages run in parallel, each with its own nodes and ports.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package manual
