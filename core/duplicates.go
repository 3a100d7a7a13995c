package core

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
)

// Exchanges and queues can drop messages that repeat an x-deduplication-header, like RabbitMQ's
// plugin rabbitmq-message-deduplication. A message with that header goes through three steps:
// screen before it is routed, skipDuplicates afterwards, and concludeKey once it is accepted.
// Only concludeKey changes the state, so a message that is refused can be sent again.

const headerDeduplication = "x-deduplication-header"

// messageKey is the deduplication state of a message on its way to its queues. A message without
// the header has a nil key.
type messageKey struct {
	keyRow
	atExchanges, atQueues int   // how many exchanges and queues found the message a duplicate
	late                  int64 // see vhost.lateness
}

// keyRow is the part of a messageKey that waits in a transaction.
type keyRow struct {
	Digest string
	TTL    int64    // the header x-cache-ttl; 0 for none
	Passed []uint64 // the key cache ids of the deduplicating exchanges that let the message through
	Quiet  bool     // a duplicate is not returned, because its publisher would send it again
}

// newKey returns the key for the values of the headers x-deduplication-header and x-cache-ttl.
func (cx *context) newKey(value, ttl any) *messageKey {
	if b, ok := value.([]byte); ok {
		value = string(b)
	} else if n, ok := message.Integer(value); ok {
		value = n
	}
	if value == nil {
		return nil
	}
	encoded := message.AppendTable(nil, message.Table{{Value: value}})
	cx.steps += stepsKey + len(encoded)
	sum := sha256.Sum256(encoded)
	return &messageKey{keyRow: keyRow{Digest: string(sum[:digestBytes]), TTL: min(settings.Positive(ttl), expiryMax)}}
}

// keyOfRecord returns the key of a published message, or nil.
func (m *Machine) keyOfRecord(r *message.Record) *messageKey {
	header := func(name string) any {
		if b := message.Header(r.Properties, name); len(b) > 0 {
			return message.Value(b)
		}
		return nil
	}
	m.steps += len(r.Properties) / 8
	value := header(headerDeduplication)
	if value == nil {
		return nil
	}
	return m.newKey(value, header(settings.ArgumentCacheTTL))
}

// keyOfAnnotated returns the key of a dead letter or delayed message. p may be nil.
func (v *vhost) keyOfAnnotated(cx *context, x *delayedRow, p *annotation.Data) *messageKey {
	if v.keys.users == 0 || p == nil {
		return nil
	}
	cx.steps += len(p.Headers)
	headers := p.TableOfHeaders()
	value, _ := headers.Get(headerDeduplication)
	ttl, _ := headers.Get(settings.ArgumentCacheTTL)
	k := cx.newKey(value, ttl)
	if k != nil {
		k.late = v.lateness(x)
	}
	return k
}

// remembers reports whether an exchange's cache has a message's key. It compares the times at which both
// messages were due. Otherwise a stall would bring two together that are further apart than x-cache-ttl,
// and the second would be dropped.
func (v *vhost) remembers(cache uint32, k *messageKey) bool {
	held := v.liveKey(cache, k.Digest)
	return held != nil && (held.Expires == 0 || held.Expires-held.Late > v.header.Stamp-k.late)
}

// screen makes the router stop a message at the exchanges that remember its key, and note the other
// deduplicating exchanges in k. Without enforce, every exchange lets the message pass. The caller
// must reset the router's screen.
func (v *vhost) screen(k *messageKey, enforce bool) {
	if k == nil {
		return
	}
	v.router.Screen(func(cache uint32) bool {
		if enforce && v.remembers(cache, k) {
			k.atExchanges++
			return true
		}
		k.Passed = append(k.Passed, uint64(cache))
		return false
	})
}

// routeKeyed routes a publish that has a deduplication key, and stops it at the exchanges that
// remember the key. A transaction finds its duplicates at the commit.
func (h *channel) routeKeyed(cx *context, p *publication) (Code, string) {
	v := h.session.vhost
	p.key.Quiet = (p.marked && p.cmd.Ordered()) || p.record.Form != message.FormAMQP091
	v.screen(p.key, !h.Tx)
	defer v.router.Screen(nil)
	code, text := v.route(cx, p, h.session.reports())
	if code == CodeOK && !v.keysFit(cx, p.key, p.routes) {
		cx.work.Refused++
		return CodePreconditionFailed, cx.tooMuchRouting(v, string(p.record.Exchange))
	}
	return code, text
}

// screenLetter makes the router stop a duplicate dead letter, and returns the letter's key. If the
// letter's headers are not read yet, reaching a deduplicating exchange sets m.unread.
func (m *Machine) screenLetter(v *vhost, x *delayedRow, said *annotation.Data) *messageKey {
	if said == nil && v.keys.users > 0 {
		v.router.Screen(func(uint32) bool {
			m.unread = true
			return false
		})
	}
	k := v.keyOfAnnotated(&m.context, x, said)
	v.screen(k, true)
	return k
}

func (q *queue) deduplicates() bool { return q.set.Deduplicates }

// deduplicating counts the queues among routes that drop duplicates.
func (v *vhost) deduplicating(routes []uint32) int {
	if v.keys.users == 0 {
		return 0
	}
	return countQueues(v, routes, (*queue).deduplicates)
}

// keySteps returns the cost of storing a message's key wherever it is routed.
func (v *vhost) keySteps(k *messageKey, routes []uint32) int {
	return (len(k.Passed) + v.deduplicating(routes)) * stepsKeyStored
}

// keysFit reports whether a routed message's keys can be stored within the work limit.
func (v *vhost) keysFit(cx *context, k *messageKey, routes []uint32) bool {
	return k == nil || v.keySteps(k, routes) <= cx.budget.message/2
}

// skipDuplicates returns routes without the queues that hold a message with the same key.
func (m *Machine) skipDuplicates(v *vhost, k *messageKey, routes []uint32) []uint32 {
	if k == nil {
		return routes
	}
	m.steps += len(routes) * stepsVisit
	rest := slices.DeleteFunc(routes, func(id uint32) bool {
		q := v.queueByID(id)
		held := v.liveKey(id, k.Digest)
		repeated := q.deduplicates() && held != nil && held.Number > q.KeysAfter
		if m.observer != nil && repeated {
			m.observer.routing(IncidentDuplicate, v, q,
				"refused as a duplicate: the queue held a message with the same "+headerDeduplication)
		}
		return repeated
	})
	k.atQueues = len(routes) - len(rest)
	return rest
}

// absorbed reports whether a message was dropped as a duplicate in a way that counts as routed, so
// that a mandatory one is not returned.
func (k *messageKey) absorbed() bool {
	return k != nil && (k.atQueues > 0 || (k.Quiet && k.atExchanges > 0))
}

// concludeKey counts a message's duplicates. If the message has a destination, the exchanges that
// it has passed remember its key.
func (m *Machine) concludeKey(v *vhost, k *messageKey, reached int) {
	if k == nil {
		return
	}
	if m.observer != nil && k.atExchanges > 0 {
		m.observer.screened(v)
	}
	v.countersOf(0, entry.ProtocolAMQP091).Deduplicated += uint64(k.atExchanges + k.atQueues)
	if reached+k.atQueues == 0 {
		return
	}
	slices.Sort(k.Passed) // the router's order differs between replicas
	for _, id := range k.Passed {
		c := v.keys.caches[uint32(id)]
		if c == nil || c.size == 0 { // the exchange was deleted during the transaction
			continue
		}
		row := storedKeyRow{Cache: uint32(id), Digest: k.Digest}
		if ttl := cmp.Or(k.TTL, c.ttl); ttl != 0 {
			row.Expires = m.header.Stamp + ttl
			row.Late = k.late
		}
		m.storeKey(v, row)
	}
}

// declaresDeduplication reports whether an exchange is to deduplicate, at once or after a delay.
func declaresDeduplication(x *entry.ExchangeDeclare) bool {
	if x.Type == typeDelayed {
		return message.TableOf(x.Arguments).Text("x-delayed-type") == settings.TypeDeduplicating
	}
	return x.Type == settings.TypeDeduplicating
}

// configureCache applies the arguments and policies of a deduplicating exchange.
func (v *vhost) configureCache(x *exchange, t message.Table) {
	size, _ := t.Get(settings.ArgumentCacheSize)
	ttl, _ := t.Get(settings.ArgumentCacheTTL)
	c := v.keyCache(x.Cache)
	c.size = settings.Positive(size)
	c.ttl = min(settings.Positive(ttl), expiryMax)
	v.router.Deduplicate(x.Name, x.Cache)
}

// beginDeduplication gives effect to the arguments and policies that were stored, but ignored,
// without feature.Deduplication.
func (v *vhost) beginDeduplication() {
	for q := range v.queues.all() {
		if bytes.Contains(q.Arguments, []byte(settings.ArgumentDeduplication)) ||
			settings.AsksForDeduplication(q.policy.argumentTable()) || settings.AsksForDeduplication(q.operator.argumentTable()) {
			v.configure(q)
		}
	}
}
