// Package discard is the only code that removes a node's data files or sets them aside.
//
// Guarantees: a file is removed, replaced or moved only with Evidence that holds at that moment. The zero
// Evidence never holds, and there is none for "no list names this file". Move and Keep overwrite nothing.
//
// Not guaranteed: the caller supplies the facts that Evidence compares, and syncs the directory.
//
// Concurrency: calls for different paths are safe from any goroutine.
package discard
