// Command gen generates the method structs of package wire from the specification's XML. go
// generate runs it in package wire. Its arguments are the output file and the specification files.
//
// Guarantees: the output is deterministic. An unknown field type is an error.
//
// Not guaranteed: validation of the specification, which is trusted.
//
// Concurrency: one goroutine.
package main
