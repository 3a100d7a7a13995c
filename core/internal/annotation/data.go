package annotation

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
)

// Data is the content of an annotations row. It is immutable once stored, so that equal
// rows can share it: most dead letters of a backlog have the same history.
type Data struct {
	Key         string   // routing key
	CC, BCC     []string // additional routing keys
	Headers     []byte   // encoded headers, if routing may need them
	Priority    uint8
	Moved       bool   // dead-lettered: it was published to Exchange with Key, and has no expiration
	Exchange    string // the dead-letter exchange, if Moved is set
	NewKey      bool   // a queue's x-dead-letter-routing-key replaced the key and CC
	FirstQueue  string
	FirstReason uint8
	Deaths      []Death // most recent first, one per queue and reason
	Waited      bool    // a delayed exchange has delayed the message
	Lowest      bool    // the priority was explicitly 0
	Spread      uint32  // copies made by dead-lettering since the last reject or move; 0 means one

	EarlierFailures uint32 // failed deliveries in the queues that it died in
}

// Death is an entry of x-death: how often a message was dead-lettered from a queue for one reason,
// and its exchange and keys the first time.
type Death struct {
	Queue     string
	Reason    string
	Count     uint64
	Time      int64 // of the first such death, in Unix seconds
	Published bool  // exchange, keys and expiration were those that the message was published with
	Redriven  bool  // an operator has moved the message since
	Exchange  string
	Keys      []string
}

// Reason is why a message was dead-lettered. It is stored in rows: never renumber it.
type Reason uint8

// The reasons for dead-lettering a message, named as in the x-death header.
const (
	Rejected Reason = iota
	Expired
	MaxLength
	DeliveryLimit
)

// ReasonNames are the reasons as the x-death header spells them.
var ReasonNames = [...]string{
	Rejected:      "rejected",
	Expired:       "expired",
	MaxLength:     "maxlen",
	DeliveryLimit: "delivery_limit",
}

// Of returns a record's routing keys and priority, without its headers.
func Of(r *message.Record, priority uint8, lowest bool) *Data {
	p := &Data{Key: string(r.RoutingKey), Priority: priority, Lowest: lowest}
	if route.MayHaveCopies(r.Properties) {
		headers, _ := message.PropertiesHeaders(r.Properties)
		p.CC, p.BCC = headers.Texts(route.CopyHeaders[0]), headers.Texts(route.CopyHeaders[1])
	}
	return p
}

// Code encodes or decodes the data.
func (t *Data) Code(c *codec.Coder) {
	c.Text(&t.Key)
	t.CodeAfterKey(c)
}

// CodeAfterKey is Code without Key, which packed rows keep apart.
func (t *Data) CodeAfterKey(c *codec.Coder) {
	c.Texts(&t.CC)
	c.Texts(&t.BCC)
	c.Bytes(&t.Headers)
	c.U8(&t.Priority)
	spread := t.Spread != 0
	failed := t.EarlierFailures != 0
	c.Bools(&t.Moved, &t.Waited, &t.Lowest, &spread, &failed)
	if spread {
		c.U32(&t.Spread)
	}
	if failed {
		c.U32(&t.EarlierFailures)
	}
	c.Text(&t.Exchange)
	c.Bool(&t.NewKey)
	c.Text(&t.FirstQueue)
	c.U8(&t.FirstReason)
	for i := range codec.Len(c, &t.Deaths) {
		t.Deaths[i].Code(c)
	}
}

// Code encodes or decodes the death.
func (d *Death) Code(c *codec.Coder) {
	c.Text(&d.Queue)
	c.Text(&d.Reason)
	c.U64(&d.Count)
	c.I64(&d.Time)
	c.Bools(&d.Published, &d.Redriven)
	c.Text(&d.Exchange)
	c.Texts(&d.Keys)
}

// Size returns the approximate size of the row in bytes; t may be nil.
func (t *Data) Size() int {
	if t == nil {
		return 0
	}
	const perText, perDeath = 16, 48
	sum := func(list []string) (n int) {
		for _, s := range list {
			n += perText + len(s)
		}
		return n
	}
	n := len(t.Key) + sum(t.CC) + sum(t.BCC) + len(t.Headers)
	for i := range t.Deaths {
		d := &t.Deaths[i]
		n += perDeath + len(d.Queue) + len(d.Exchange) + sum(d.Keys)
	}
	return n
}

// Steps returns the cost, in steps of the work budget, of making, comparing and hashing the
// annotations.
func (t *Data) Steps() int { return t.Size() / 4 }

// Equal reports whether two annotations are the same. It first compares the fields that differ most
// often.
func (t *Data) Equal(o *Data) bool {
	return t.Key == o.Key && slices.EqualFunc(t.Deaths, o.Deaths, Death.equal) && t.Exchange == o.Exchange &&
		t.FirstQueue == o.FirstQueue && t.FirstReason == o.FirstReason && t.Moved == o.Moved &&
		t.Waited == o.Waited && t.NewKey == o.NewKey && t.Priority == o.Priority && t.Lowest == o.Lowest && t.Spread == o.Spread &&
		t.EarlierFailures == o.EarlierFailures && slices.Equal(t.CC, o.CC) &&
		slices.Equal(t.BCC, o.BCC) && slices.Equal(t.Headers, o.Headers)
}

func (d Death) equal(o Death) bool {
	return d.Time == o.Time && d.Count == o.Count && d.Queue == o.Queue && d.Reason == o.Reason && d.Published == o.Published &&
		d.Redriven == o.Redriven && d.Exchange == o.Exchange && slices.Equal(d.Keys, o.Keys)
}

// TableOfHeaders returns the parsed Headers.
func (t *Data) TableOfHeaders() message.Table { return message.TableOf(t.Headers) }

// AfterDelay returns a message's annotations after its delay: marked as delayed, and without the
// headers that were kept for routing.
func (t *Data) AfterDelay() *Data {
	p := *t
	p.Headers = nil
	p.Waited = true
	if p.Moved {
		p.BCC = nil
	}
	return &p
}

// Sharing caches recent annotation data, so that equal values share memory. It is not replicated.
type Sharing struct {
	recent [8]*Data
	next   int
}

// Shared returns a cached value equal to p, or else caches and returns p. A nil p stands for empty
// data.
func (s *Sharing) Shared(p *Data) *Data {
	if p == nil {
		p = &Data{}
	}
	for _, x := range s.recent {
		if x != nil && x.Equal(p) {
			return x
		}
	}
	s.recent[s.next] = p
	s.next = (s.next + 1) % len(s.recent)
	return p
}
