package store

import (
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// The fields and methods of DB, Group and Saved do not name Pebble's database, batches or iterators.
// Go would otherwise compile Pebble's generic containers again for each package that can reach one
// of these types.

// pebbleOf returns the store's database.
func pebbleOf(d *DB) *pebble.DB { return d.database.(*pebble.DB) }

// pendingWrites is a *pebble.Batch.
type pendingWrites interface {
	Len() int
	io.Closer
}

// getter is a pebble.Reader without its iterators.
type getter interface {
	Get(key []byte) ([]byte, io.Closer, error)
	io.Closer
}
