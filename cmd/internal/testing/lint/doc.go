// Command lint is staticcheck with more analyzers: those of go vet, depguard with the rules of
// imports.yaml, and the packages noguard and unpacked. Each would spend most of its time on reading
// the dependencies, which one program does once. Run it within the repository.
//
// Guarantees: it takes the flags and arguments of staticcheck, and exits with 1 after a finding.
//
// Not guaranteed: that its vet analyzers are those of the installed Go. They are from the version
// of golang.org/x/tools in go.mod.
//
// Concurrency: several runs may share a cache.
package main
