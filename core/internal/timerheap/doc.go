// Package timerheap orders the deadlines of the state machine's objects. A Timer is embedded in its owner,
// and knows its place in a Heap. A Child heap has a copy of its earliest timer in a parent.
//
// Guarantees: setting or removing a timer takes logarithmic time, and finding the earliest constant time.
// Timers with equal deadlines are ordered by their other fields, so every replica has the same earliest timer.
//
// Not guaranteed: that a timer fires. The package has no clock, and never calls an owner.
//
// Concurrency: none. A Heap and its timers belong to one goroutine at a time.
package timerheap
