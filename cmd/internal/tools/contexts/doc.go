// Package contexts stores the command line's saved contexts: the addresses, CA and login of a
// cluster.
//
// Guarantees: only its owner can read the file, and a file that others can read or change is
// refused. The file is replaced atomically.
//
// Not guaranteed: encryption. The file has the passwords in plain text.
//
// Concurrency: if two processes save at the same time, one of the changes can be lost.
package contexts
