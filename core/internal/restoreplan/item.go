package restoreplan

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// itemKind is the kind of an item of a restore. It is stored in logs: never renumber it.
type itemKind uint8

// The kinds of item.
const (
	ItemCommand      itemKind = iota + 1 // a policy, limit, declare, binding or pause
	ItemPiece                            // the next piece of a large body, for the next message
	ItemMessage                          // a message in one or more queues
	ItemSegment                          // the next segment of a stream
	ItemStreamed                         // the next message of a stream
	ItemDelayed                          // a message that waits at a delayed exchange
	ItemRetained                         // a retained message
	ItemEnd                              // the vhost is complete
	ItemUserRetained                     // a retained message that counts towards a user's quota
	ItemPosition                         // a position of a stream; Content is its row
)

// PlacementsMax limits the queues that get the message of one item.
const PlacementsMax = 256

// Placement puts a message into a queue.
type Placement struct {
	Queue   string
	History []byte
}

// Item is one step of a restore. Its encoding is part of the log's format.
type Item struct {
	Kind         itemKind
	Name         string // the stream, the delayed exchange, or a retained message's principal
	Placements   []Placement
	More         bool   // the next item has the same pieces
	Holds, Shuns uint8  // the kinds of report of a queue; Shuns also applies to a binding and to a delayed message
	Offset       uint64 // of a stream's message, or of a segment's first message
	Bytes        uint64 // the size that a segment counts towards its stream's limit
	Stamp        int64  // a stream message's arrival, a delay's end or a retained message's expiry
	TTL          int64  // of a delayed message
	History      []byte // of a delayed message
	Content      []byte // a command, piece or record; it ends the item, and is a view when decoded
}

// Code encodes or decodes the item.
func (x *Item) Code(c *codec.Coder) {
	c.U8((*uint8)(&x.Kind))
	switch x.Kind {
	case ItemCommand:
		c.U8(&x.Holds)
		c.U8(&x.Shuns)
	case ItemMessage:
		x.codePlacements(c)
	case ItemSegment:
		c.Text(&x.Name)
		c.U64(&x.Offset)
		c.U64(&x.Bytes)
	case ItemStreamed:
		c.Text(&x.Name)
		c.U64(&x.Offset)
		c.I64(&x.Stamp)
	case ItemDelayed:
		c.Text(&x.Name)
		c.I64(&x.Stamp)
		c.I64(&x.TTL)
		c.U8(&x.Shuns)
		c.Bytes(&x.History)
	case ItemPosition:
		c.Text(&x.Name)
	case ItemRetained:
		c.I64(&x.Stamp)
	case ItemUserRetained:
		c.Text(&x.Name)
		c.I64(&x.Stamp)
	}
	if c.Encoding {
		c.Bytes(&x.Content)
	} else {
		x.Content = c.View()
	}
}

func (x *Item) codePlacements(c *codec.Coder) {
	c.Bool(&x.More)
	n := uint64(len(x.Placements))
	c.Count(&n)
	if n > PlacementsMax {
		c.Fail("too many queues")
		return
	}
	if !c.Encoding {
		x.Placements = make([]Placement, n)
	}
	for i := range x.Placements {
		c.Text(&x.Placements[i].Queue)
		c.Bytes(&x.Placements[i].History)
	}
}

// CommandItem returns the item of a command. holds and shuns are the item's kinds of report.
func CommandItem(cmd entry.Command, holds, shuns uint8) Item {
	return Item{Kind: ItemCommand, Holds: holds, Shuns: shuns, Content: entry.Append(nil, cmd)}
}
