// Package duplex is the part of the link's protocol that streams add to package wire: the upgrade,
// the standby's acknowledgements, and compression.
//
// Guarantees: an Ack is returned only with a correct checksum. Decompression takes bounded memory,
// whatever the input.
//
// Not guaranteed: secrecy or authenticity, which TLS and tokens provide.
//
// Concurrency: a Compressor or a decompressing reader belongs to one goroutine.
package duplex
