package session

import (
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// This file publishes a message that an operator moves: into one queue, whatever its exchange and keys.

// Moved says where a moved message goes.
type Moved struct {
	Queue    string
	Lifetime uint64 // as in entry.Publish
	ID       []byte // as for PublishKnown
}

// PublishMoved encodes a mandatory publish of a message that the broker has stored before. It needs the
// permission to publish to the queue through the default exchange.
func (s *Session) PublishMoved(channel uint16, inPieces bool, rec *message.Record, to Moved) {
	s.catchUp()
	s.promises.made = true
	direct := *rec
	direct.Exchange = nil
	direct.RoutingKey = []byte(to.Queue)
	if !s.allows(channel, &direct) {
		return
	}
	x := entry.Publish{Ref: s.ref(channel), Mandatory: true, Fragmented: inPieces, DedupID: to.ID, Queue: direct.RoutingKey}
	x.Lifetime = to.Lifetime
	s.publish(&x, rec)
}

// directToQueue applies headerQueue and headerExpiration to a publish, or encodes a refusal and returns
// false.
func (s *Session) directToQueue(x *entry.Publish, rec *message.Record) bool {
	if !s.administers() {
		s.refuse(x.Channel, entry.KindPublish, core.CodeAccessRefused, headerQueue+" is for administrators")
		return false
	}
	x.Queue = s.dedup.queue
	value := message.Header(rec.Properties, headerExpiration)
	if value == nil {
		return true
	}
	shown, isText := message.Value(value).(string)
	rest := message.CutHeaders(rec.Properties, nil, func(key, _ []byte) bool { return string(key) == headerExpiration })
	p, err := message.ParseProperties(withoutEmptyHeaders(rest))
	if err != nil || !isText || len(shown) > 255 || (shown != "" && checkExpiration(shown) != "") {
		s.refuse(x.Channel, entry.KindPublish, core.CodePreconditionFailed, headerExpiration+" must be a valid expiration, or empty text")
		return false
	}
	if left, err := strconv.ParseUint(p.Expiration, 10, 63); err == nil {
		x.Lifetime = max(left, 1)
	}
	p.Expiration = shown
	p.Set &^= message.PropExpiration
	if shown != "" {
		p.Set |= message.PropExpiration
	}
	rec.Properties = message.AppendProperties(nil, &p)
	return true
}

// restrictMover removes core.ArgumentMover unless the user is an administrator, because it reveals BCC keys.
func (s *Session) restrictMover(x *entry.Consume) {
	if !core.IsMover(x.Arguments) || s.administers() {
		return
	}
	arguments, _ := message.ParseTable(x.Arguments) // they are validated
	x.Arguments = message.AppendTable(nil, slices.DeleteFunc(arguments, func(f message.Field) bool { return f.Key == core.ArgumentMover }))
}
