// Package manual does what README and the pages in docs/ say: each block of commands in a shell, each file of settings with the program
// that reads it, each program against a node.
//
// Guarantees: a block whose command fails, or does not print what it is there for, fails its page's test. A block that no machine by
// itself can run is in a list with the reason, and its flags are tried all the same.
//
// Not guaranteed: what a page says in words.
//
// Concurrency: a page has its own nodes, on ports of their own; pages run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package manual
