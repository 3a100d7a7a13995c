package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/effect"
	"github.com/understudy-mq/understudy/core/message"
)

// Effects for a node without a replica are encoded as one entry's index, then a series of items.
// This encoding is sent between the nodes of a cluster and not stored, except for the parts that
// storedEffect uses.

// fedBodyBytesMax limits the bodies that are sent with one entry's effects. The node fetches the
// rest.
const fedBodyBytesMax = 8 << 20

// The kinds of item that are sent to a node without a replica. Each kind whose name starts with
// "record" is an effect, and says where the effect's message is found.
const (
	recordNone   uint8 = iota
	recordInline       // the record is included, because no replica could read it later
	recordNext         // the record is the next one in the separately sent bodies
	recordSame         // the same body as the last effect that has one
	itemSummary
	itemStep
	itemEvent
	itemTap
	itemGrown
)

// feedEncoder encodes one entry's effects for one node.
type feedEncoder struct {
	codec.Coder
	withBodies bool
	bodies     []byte
	last       message.Loc // log location of the last body sent
}

func (c *feedEncoder) item(kind uint8) *codec.Coder {
	c.U8(&kind)
	return &c.Coder
}

func (c *feedEncoder) add(e *Effect) {
	record := recordNone
	switch stored := e.Kind == EffectDelivered || e.Kind == EffectGot; {
	case e.Record == nil:
	case !stored:
		record = recordInline
	case e.Loc == c.last && c.bodies != nil:
		record = recordSame
	case c.withBodies && len(c.bodies)+len(e.Record) <= fedBodyBytesMax:
		record = recordNext
		c.last = e.Loc
		c.bodies = append(c.bodies, e.Record...)
	}
	effect.CodeEffect(c.item(record), e, record == recordInline)
}

// DecodeEffects adds the effects of Feeds.Encode to fx. Their records point into bodies, which may
// be missing. It returns the entry's index, and the group's summary if that came with the entry.
func DecodeEffects(fx *Effects, effects, bodies []byte) (index uint64, summary *Summary, err error) {
	c := codec.Coder{Buf: effects}
	var last []byte
	for c.U64(&index); len(c.Buf) > 0; {
		var kind uint8
		c.U8(&kind)
		switch kind {
		case recordNone, recordInline, recordNext, recordSame:
			e := appended(&fx.List)
			effect.CodeEffect(&c, e, kind == recordInline)
			if kind == recordNext {
				if last = nil; int(e.Size) <= len(bodies) {
					last = bodies[:e.Size:e.Size]
					bodies = bodies[e.Size:]
				}
			}
			if kind >= recordNext {
				e.Record = last
			}
			if e.Extra != nil && e.Extra.Step != nil {
				fx.Steps = append(fx.Steps, e.Extra.Step)
			}
		case itemSummary:
			summary = new(Summary)
			fx.Linked = true
			fx.Rebound = true
			codeSummary(&c, summary)
		case itemStep:
			effect.CodeStep(&c, codec.Allocated(appended(&fx.Steps)))
		case itemEvent:
			codeEvent(&c, appended(&fx.Events))
		case itemTap:
			codeTap(&c, appended(&fx.Taps))
		case itemGrown:
			codeStreamEnd(&c, appended(&fx.Grown))
		default:
			c.Fail("unknown item")
		}
	}
	if c.Err != nil {
		return 0, nil, fmt.Errorf("effects from another node: %w", c.Err)
	}
	return index, summary, nil
}

// appended appends a zero element to a list, and returns it.
func appended[T any](list *[]T) *T {
	var zero T
	*list = append(*list, zero)
	return &(*list)[len(*list)-1]
}

func codeEvent(c *codec.Coder, e *Event) {
	c.U64(&e.Index)
	c.U64(&e.Node)
	c.I64(&e.Stamp)
	c.Text(&e.Key)
	var headers []byte
	if c.Encoding {
		headers = e.encodeHeaders()
	}
	c.Bytes(&headers)
	if !c.Encoding && len(headers) > 0 {
		e.encoded = headers
	}
}

func codeTap(c *codec.Coder, t *Tap) {
	c.U64(&t.Index)
	c.U64(&t.Node)
	for _, v := range []*string{&t.Vhost, &t.User, &t.Connection, &t.Queue} {
		c.Text(v)
	}
	c.U16(&t.Channel)
	c.Texts(&t.Routed)
	c.Bool(&t.Redelivered)
	effect.CodeContent(c, &t.Content, true)
}

func codeStreamEnd(c *codec.Coder, x *StreamEnd) {
	c.U64(&x.Stream)
	c.U64(&x.Next)
}
