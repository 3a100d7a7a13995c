package timeline

import (
	"github.com/understudy-mq/understudy/core/entry"
)

// carried is a part of a log entry that brings a message into a group.
type carried struct {
	offset int    // in the entry
	bytes  []byte // a record, unless opaque is set
	opaque bool   // the bytes may contain any number of records
	// dedupID and trace are those of a publish command.
	dedupID, trace []byte
}

// unpacker finds the messages in log entries without applying them.
type unpacker struct {
	visit   func(*carried)
	found   carried
	publish entry.Publish
	settle  entry.Settle
	written entry.Written
}

// unpack visits everything in an entry that the state machine may use as a record.
func (u *unpacker) unpack(data []byte) {
	inner := data
	if entry.IsReplay(data) {
		x, err := entry.ReadReplay(data)
		if err != nil {
			u.emit(carried{bytes: data, opaque: true})
			return
		}
		inner = x.Inner
	}
	if len(inner) == 0 {
		return
	}
	r, err := entry.ReadAt(data, len(data)-len(inner))
	for b, ok := r.Next(); ok; b, ok = r.Next() {
		u.unpackBatch(&b)
	}
	if err != nil || r.Err() != nil {
		u.emit(carried{bytes: data, opaque: true})
	}
}

func (u *unpacker) unpackBatch(b *entry.Batch) {
	end := b.Offset + len(b.Commands)
	for rest := b.Commands; len(rest) > 0; {
		c, after, err := u.next(rest)
		if err != nil {
			u.emit(carried{offset: end - len(rest), bytes: rest, opaque: true})
			return
		}
		rest = after
		if len(c.bytes) > 0 {
			c.offset = end - len(rest) - len(c.bytes) // the content is at the end of its command
			u.emit(c)
		}
	}
}

func (u *unpacker) emit(c carried) {
	u.found = c
	u.visit(&u.found)
}

// next decodes the first command of b.
func (u *unpacker) next(b []byte) (c carried, rest []byte, err error) {
	switch entry.Kind(b[0]) {
	case entry.KindPublish:
		rest, err = entry.DecodePublish(b, &u.publish)
		return carried{bytes: u.publish.Record, dedupID: u.publish.DedupID, trace: u.publish.Trace}, rest, err
	case entry.KindSettle:
		rest, err = entry.DecodeSettle(b, &u.settle)
		return c, rest, err
	case entry.KindWritten:
		rest, err = entry.DecodeWritten(b, &u.written)
		return c, rest, err
	}
	cmd, rest, err := entry.Next(b)
	switch x := cmd.(type) {
	case *entry.SubscriberOpen:
		c = carried{bytes: x.Will, trace: x.WillTrace}
	case *entry.PullAccept:
		c.bytes = x.Record
	case *entry.CopyContent:
		c.bytes = x.Content
	case *entry.RestorePart:
		c = carried{bytes: x.Items, opaque: true}
	}
	return c, rest, err
}
