// Package wire is the protocol between a standby and its primary: JSON requests and answers, and a
// binary stream of checked frames as the answer to a read.
//
// A stream is a magic line, a header with the status, the entries in log order, and an end frame.
// Each frame's checksum covers all earlier frames, so an altered, missing, duplicated or reordered
// frame is detected at that frame. A stream without its end frame is incomplete.
//
// Guarantees: a Reader allocates in proportion to the bytes received, never panics, refuses a frame
// over FrameBytesMax, and returns an item only after checking everything up to it. It reads
// whatever a Writer writes. The data of entries is sent unchanged.
//
// Not guaranteed: secrecy or authenticity, which TLS and tokens provide. That the items continue
// the reader's state, which the state machine validates.
//
// Concurrency: a Reader or a Writer belongs to one goroutine. The other types are values.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package wire
