// Package lists edits slices in place.
//
// Guarantees: no removed element stays referenced behind a slice's end.
//
// Not guaranteed: that Take keeps the order.
//
// Concurrency: the package has no state.
package lists
