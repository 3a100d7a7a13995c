package main

// newer is the number of feature levels that this program supports above the level at which it
// creates clusters. The tests in interop/upgrade set it to 1 to build a stand-in for a newer
// release.
const newer = 0
