// Command lint is staticcheck with the analyzers of go vet and of package unpacked added. Both
// staticcheck and vet spend most of their time on reading the dependencies, which one program does
// once.
//
// Guarantees: it takes the flags and arguments of staticcheck, and exits with 1 after a finding.
//
// Not guaranteed: that its vet analyzers are those of the installed Go. They are from the version
// of golang.org/x/tools in go.mod.
//
// Concurrency: several runs may share a cache.
package main
