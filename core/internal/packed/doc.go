// Package packed keeps millions of similar rows in a few bytes each. Records packs numbers, and a Table
// adds an order by number, texts, and batches for checkpoints.
//
// Guarantees: a row is read, changed, added or removed in place, with work in proportion to one block at
// most. A number takes the bits by which it differs within its block. A frequent text is kept once, and
// any other takes about the bytes by which it differs from its neighbours. Removing rows frees memory.
//
// Not guaranteed: that equal contents have equal blocks. The layout depends on the order of the changes,
// so no replicated result may depend on it.
//
// Concurrency: none. Even a read of a Table changes its caches.
package packed
