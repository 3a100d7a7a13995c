// Package pairing connects two clusters without certificates or token files. The first site issues
// an invitation, each node of the second site redeems it, and from then on the link ports of both
// use mutual TLS with pinned keys. Any number of sites also trust the keys that a shared Secret has signed.
//
// Guarantees: a node's private key never leaves its data directory. An invitation's secret is sent
// only to a node whose key the invitation names, and only its SHA-256 is stored. An invitation
// admits one cluster, and each of its nodes once. Each site lists its own nodes, so a new member is
// pinned by the other site, and a removed one is unpinned. A cluster that never invites makes no
// key, writes no file and opens no port.
//
// Not guaranteed: that a removed node is refused before the sites have been in contact again.
// See DESIGN.md.
//
// Concurrency: Open, Port.Share, Accept and Service.Guard are called before the node serves.
// Everything else may be called from any goroutine.
package pairing
