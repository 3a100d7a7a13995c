package main

// newer is by how many feature levels this program reads more than it has new clusters begin with.
// The tests of interop/upgrade build one that stands for a newer version: it has 1 here.
const newer = 0
