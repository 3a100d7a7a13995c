// Package diskfault damages the files of a stopped node, undoes that, and makes reads fail, for simulations.
//
// Guarantees: the choices depend only on the random generator and the files. The damage is synced.
// Unused space at the end of a preallocated file is never chosen.
//
// Not guaranteed: that the node ever reads the damaged bytes.
//
// Concurrency: nothing else may write to the directory during a call.
package diskfault
