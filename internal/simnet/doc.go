// Package simnet is a network in memory, for tests under testing/synctest.
//
// Guarantees: connections behave like TCP. They are ordered and buffered, have deadlines and
// addresses of type *net.TCPAddr, and fail with the operating system's error numbers. A cut stalls
// connections and loses no byte. A cut in one direction also holds back the acknowledgements of the
// other, whose sender stalls once its buffer is full. A limit of bandwidth is shared by all
// connections of one direction between two hosts. Every wait is on a channel or a timer, so
// simulated time advances. The package starts no goroutine.
//
// Not guaranteed: fair shares of a limited bandwidth, the back-off of retransmissions after a cut
// has healed, or TCP keep-alive. Handshakes and acknowledgements need no bandwidth, and are not lost
// at random. Lost packets shrink no window. An established connection outlasts a cut of any length.
//
// Concurrency: everything may be called from any goroutine.
package simnet
