// Package wire encodes and decodes the packets of MQTT 3.1, 3.1.1 and 5.0.
//
// Guarantees: a packet's size is known from its first five bytes, before it is buffered. Decoding
// returns views into the input, allocates only for errors, and never panics. Decoded strings are
// UTF-8 without U+0000, and decoded properties are valid for their packet.
//
// Not guaranteed: any rule that spans several packets, or the syntax of topic filters.
//
// Concurrency: values and pure functions.
package wire
