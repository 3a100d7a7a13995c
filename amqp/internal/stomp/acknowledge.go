package stomp

import (
	"container/list"
	"strconv"
	"strings"
	"sync"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// idSeparator joins the consumer tag, the session and the delivery tag of a message-id.
const idSeparator = "@@"

// unsettled holds the tags of a subscription's unacknowledged deliveries, in the order of sending.
type unsettled struct {
	mu    sync.Mutex
	order list.List
	byTag map[uint64]*list.Element
}

func (u *unsettled) add(tag uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byTag == nil {
		u.byTag = map[uint64]*list.Element{}
	}
	u.byTag[tag] = u.order.PushBack(tag)
}

// take removes and returns a tag, with all earlier ones if cumulative is set. It returns nil if the
// tag is unknown.
func (u *unsettled) take(tag uint64, cumulative bool) (tags []uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for e := u.byTag[tag]; e != nil; e = u.byTag[tag] {
		if cumulative {
			e = u.order.Front()
		}
		tags = append(tags, u.remove(e))
	}
	return tags
}

func (u *unsettled) takeAll() (tags []uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for u.order.Len() > 0 {
		tags = append(tags, u.remove(u.order.Front()))
	}
	return tags
}

func (u *unsettled) remove(e *list.Element) uint64 {
	tag := u.order.Remove(e).(uint64)
	delete(u.byTag, tag)
	return tag
}

// acknowledgement is a parsed ACK or NACK.
type acknowledgement struct {
	sub     *subscription
	tag     uint64
	outcome entry.Outcome
}

func (r *receiver) acknowledge(f *frame) *fault {
	a, err := r.acknowledgementOf(f)
	if err != nil {
		return err
	}
	t, err := r.transactionOf(f)
	switch {
	case err != nil:
	case t != nil:
		err = r.checkTransacted()
		a.sub.reserved++
		t.acknowledgements = append(t.acknowledgements, a)
	default:
		var tags []uint64
		tags, err = r.covered(a)
		r.settle(a.outcome, tags)
	}
	if err == nil {
		r.inOrder(receiptOf(f))
	}
	return err
}

func (r *receiver) acknowledgementOf(f *frame) (a acknowledgement, _ *fault) {
	name := "message-id"
	if r.parser.version == version12 {
		name = "id"
	}
	id, ok := f.lookup(name)
	if !ok {
		return a, missing("Missing header", f, name)
	}
	consumer, digits, _ := strings.Cut(id, idSeparator+r.sessionID+idSeparator)
	var err error
	if a.tag, err = strconv.ParseUint(digits, 10, 64); err != nil {
		f.reject(name, "the id of a message that this session has received")
		return a, f.invalid
	}
	if a.sub = r.subscription(consumer); a.sub == nil {
		return a, skipped("Subscription not found", "the subscription of the message %.100q is not active", id)
	}
	if f.command == "NACK" {
		a.outcome = entry.Rejected
		if f.flag("requeue", r.opts.STOMP.NackRequeue) {
			a.outcome = entry.Released
		}
	}
	return a, f.invalid
}

// covered removes and returns the tags that an acknowledgement settles. A named session may
// acknowledge a delivery of an earlier connection, which only the state machine knows.
func (r *receiver) covered(a acknowledgement) ([]uint64, *fault) {
	if tags := a.sub.unsettled.take(a.tag, a.sub.mode == ackCumulative); tags != nil {
		return tags, nil
	}
	if r.session.Grant().Named {
		return []uint64{a.tag}, nil
	}
	return nil, refusal(core.CodePreconditionFailed, "unknown delivery tag %d", a.tag)
}

func (r *receiver) settle(o entry.Outcome, tags []uint64) {
	for _, tag := range tags {
		if endpoint.OfStream(tag) {
			r.conn.Readers().Settle(o, mainChannel, tag, false, false)
			continue
		}
		r.session.Credited(o, 1, r.delivered.Load())
		r.session.Settle(mainChannel, o, false, tag, tag)
	}
}

// requeue returns the deliveries of a cancelled subscription to their queue, unless a transaction
// may still settle them.
func (r *receiver) requeue(sub *subscription) {
	if sub.cancelled.Load() && sub.reserved == 0 {
		r.settle(entry.Released|entry.ByBroker, sub.unsettled.takeAll())
	}
}
