package core

import "github.com/understudy-mq/understudy/core/internal/codec"

// ErrRow means that a row cannot be decoded: the store is damaged or from another version.
var ErrRow = codec.ErrRow

// The first tables. Others are declared with their rows.
const (
	tableHeader codec.Table = iota + 1
	tableLocal
	tableNode
	tableVhost
	tableExchange
	tableQueue
	tableSession
	tableChannel
	tableConsumer
	tableBinding
	tableContent
	tableReady
	tableFlight
	tableNotes
	tableAnnotations
	tablePolicy
	tableDelayed
	tableWindow
	tablePublisher
)

// tableLink holds the state of replication between clusters. Tables 18 to 25 are reserved for
// sessions.
const (
	tableLink codec.Table = iota + 26
	tableRemarks
	tableTraced
	tableStream
	tableSegment
)

// object is a part of the state that is checkpointed and fingerprinted as one row.
type object interface {
	key(dst []byte) []byte
	code(c *codec.Coder)
	state() *meta
}

// meta is the state machine's bookkeeping for an object. It is not replicated.
type meta struct {
	hash    uint64 // the row's current contribution to the fingerprint
	weight  uint16 // the work of hashing the row, in steps beyond stepsRow
	touched bool   // on Machine.touched: changed in this entry
	dirty   bool   // on Machine.dirty: changed since the last checkpoint
	stored  bool   // the row is in the last checkpoint
	gone    bool   // deleted
	packed  bool   // the row is also in a packed table; see annotations_packed.go
	local   bool   // local to this cluster, and outside the fingerprint
}

func (t *meta) state() *meta { return t }
