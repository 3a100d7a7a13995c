// Package arrival estimates from its number when a message arrived. A queue does not record that, but pulls
// between the fragments of a vhost must compare the ages of messages.
//
// Guarantees: the record has a bounded size, and the same calls give the same estimates on every replica.
//
// Not guaranteed: exactness. Older ranges of messages are merged, so an estimate gets worse with its age.
//
// Concurrency: none. A Times belongs to one goroutine at a time.
package arrival
