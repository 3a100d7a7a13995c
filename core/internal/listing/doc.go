// Package listing has rows of the state machine's listings. Package core fills and exports them.
//
// Guarantees: a row refers to no object of the state machine.
//
// Not guaranteed: that its byte slices are copies. A caller must not change them.
//
// Concurrency: none.
package listing
