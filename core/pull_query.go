package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/lists"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// This file has the queries with which nodes plan and carry out the transfer of messages between
// fragments.

// VhostKey names a vhost. The id distinguishes it from an earlier or later one of the same name.
type VhostKey struct{ Name, ID string }

// Fragment describes a vhost of which a group has a fragment.
type Fragment struct {
	VhostKey
	Fragments entry.Fragments
}

// Fragments lists the group's fragments.
func (m *View) Fragments() (list []Fragment) {
	for _, v := range m.vhosts {
		if v.pulls != nil && v.listed() {
			list = append(list, Fragment{VhostKey{v.Name, v.ID}, v.Fragments})
		}
	}
	return list
}

// fragmentOf returns this group's fragment of a vhost, or nil.
func (m *View) fragmentOf(k VhostKey) *vhost {
	if v := m.vhost[k.Name]; v != nil && v.ID == k.ID && v.pulls != nil && v.listed() {
		return v
	}
	return nil
}

// restock updates the index of queues with ready messages, at the end of an entry.
func (p *pulls) restock(q *queue) {
	switch has := q.ready.Len() > 0 && !q.gone; {
	case has && q.stockedAt == 0:
		p.stocked = append(p.stocked, q)
		q.stockedAt = int32(len(p.stocked))
	case !has && q.stockedAt != 0:
		if moved := lists.Take(&p.stocked, int(q.stockedAt-1)); moved != nil {
			moved.stockedAt = q.stockedAt
		}
		q.stockedAt = 0
	}
}

// Head describes the message that a queue delivers next.
type Head struct {
	Rank  int   // its priority
	Since int64 // about when it entered the fragment, Unix ms
}

func (q *queue) headOf(r *ready.Ref) Head { return Head{q.rankOf(r), q.vhost.arrivedAt(r.Number)} }

// Stock describes a queue's ready messages in one fragment.
type Stock struct {
	Name    string
	Created uint64 // as in QueueInfo
	Queue   uint32
	Served  bool // the queue has connected consumers in this fragment
	// Reserved counts the messages that were fetched from other fragments for this fragment's
	// consumers, and ReservedSince is when the oldest arrived. The other fields leave them out.
	Reserved      int
	ReservedSince int64
	Ready         int
	Top           int // an upper bound of the number of messages with the head's priority
	// Stranded counts the messages of the highest waiting priority that were fetched from other
	// fragments for consumers that have left since.
	Stranded int
	Head
}

func (q *queue) stock() Stock {
	x := Stock{Name: q.Name, Created: q.Created, Queue: q.ID, Served: q.served()}
	cursor := entry.Cursor(nil)
	if x.Served && q.pulled > 0 {
		oldest := uint64(ready.High)
		q.ready.Heads(func(r ready.Ref) { oldest = min(oldest, r.Number) })
		x.Reserved = int(q.pulled)
		x.ReservedSince = q.vhost.arrivedAt(oldest)
		cursor = pastPulled
	}
	if x.Ready = q.ready.Len() - x.Reserved; x.Ready > 0 {
		r := q.ready.After(cursor.Last, 1)[0]
		x.Head = q.headOf(&r)
		x.Top = min(x.Ready, q.ready.Lane(ready.LaneOf(&r)).Len())
		if q.vhost.isPulled(&r) {
			x.Stranded = min(int(q.pulled), x.Top)
		}
	}
	return x
}

// Supply describes the messages that a fragment can give to other fragments, and those already in
// transit.
type Supply struct {
	Vhost     uint32   // the vhost's number in the group; 0 if the group does not have it
	Offers    []uint64 // entry.PullOffer.Offers, by destination
	InTransit []int    // messages, by destination
	Stocks    []Stock
	More      bool // there are queues beyond the limit
}

// Supply lists up to limit queues that have ready messages, from a position on. Positions change as
// queues run empty, so a series of calls may miss or repeat a queue. If a queue is named, only that
// one is listed.
func (m *View) Supply(k VhostKey, named string, from, limit int) (x Supply) {
	v := m.fragmentOf(k)
	if v == nil {
		return x
	}
	p := v.pulls
	x.Vhost = v.Vhost
	for i := range p.Peers {
		x.Offers = append(x.Offers, p.Peers[i].Offers)
		x.InTransit = append(x.InTransit, len(p.outgoing[i]))
	}
	list := p.stocked[min(from, len(p.stocked)):]
	if q := v.queueByName[named]; q != nil {
		list = []*queue{q}
	} else if named != "" || m.link.Fence.Holds() {
		list = nil
	}
	x.More = len(list) > limit
	for _, q := range list[:min(limit, len(list))] {
		if !q.Paused && q.ready.Len() > 0 {
			x.Stocks = append(x.Stocks, q.stock())
		}
	}
	return x
}

// Demand is how many messages of a queue a fragment can use.
type Demand struct {
	Name    string
	Created uint64 // as in QueueInfo
	Queue   uint32
	// Credit is how many further messages would be delivered at once.
	Credit int
	// Room is how many messages from other fragments may be put ahead of this fragment's own: the
	// consumers' capacity, minus the pulled messages that already wait. Head describes the first of
	// the fragment's own messages.
	Room int
	Head
	Backlog bool // the fragment has ready messages of its own
	// Spare is how many urgent messages may wait here beyond the consumers' credit.
	Spare int
}

// demandMax caps the consumers' credit when estimating how many messages a queue can use from other
// fragments.
const demandMax = 4 * PullMessagesMax

// consumersVisited limits the consumers that are examined to estimate how many messages a queue can
// use from other fragments.
const consumersVisited = PullMessagesMax

// AppendDemands appends to list how many messages this fragment can use, for each named queue that
// has consumers. It also reports whether any queue of the fragment has a consumer.
func (m *View) AppendDemands(list []Demand, k VhostKey, queues []string) (_ []Demand, consumed bool) {
	v := m.fragmentOf(k)
	if v == nil || m.link.Fence.Holds() {
		return nil, false
	}
	for _, name := range queues {
		if q := v.queueByName[name]; q != nil && q.consumers.len() > 0 && !q.Paused {
			list = append(list, q.demand(q.freeCredit(), q.capacity()))
		}
	}
	return list, len(v.consumer) > 0
}

// GetDemand returns how many messages a basic.get can use from other fragments. It is zero if there
// is no such queue.
func (m *View) GetDemand(k VhostKey, queue string) Demand {
	if v := m.fragmentOf(k); v != nil && v.queueByName[queue] != nil {
		return v.queueByName[queue].demand(1, 1)
	}
	return Demand{}
}

// ConsumeDemand returns how many messages a consumer that is about to begin can use from other
// fragments. It is zero if the queue has a consumer already.
func (m *View) ConsumeDemand(k VhostKey, queue string) Demand {
	if v := m.fragmentOf(k); v != nil && v.queueByName[queue] != nil && !v.queueByName[queue].served() {
		return v.queueByName[queue].demand(0, 1)
	}
	return Demand{}
}

// DrainDemand returns how many messages an AMQP 1.0 drain request can use from other fragments. It
// is zero if the channel has no consumer.
func (m *View) DrainDemand(k VhostKey, x entry.Credit) Demand {
	h := m.channelBy(x.Session, x.Channel)
	if h == nil || h.session.vhost != m.fragmentOf(k) || len(h.consumers) == 0 {
		return Demand{}
	}
	n := int(min(x.Count-min(h.Given, x.Count), PullMessagesMax))
	return h.consumers[0].queue.demand(n, n)
}

func (q *queue) demand(credit, capacity int) Demand {
	x := Demand{Name: q.Name, Created: q.Created, Queue: q.ID}
	if q.Paused {
		return x
	}
	x.Credit = max(credit-q.ready.Len(), 0)
	if capacity > 0 {
		x.Spare = max(PullMessagesMax-int(q.pulled), 0)
	}
	if x.Backlog = q.ownReady() > 0; x.Backlog {
		x.Head = q.headOf(&q.ready.After(pastPulled.Last, 1)[0])
		next := q.ready.Part(0, min(capacity, int(q.pulled)+1))
		if ahead := slices.IndexFunc(next, func(r ready.Ref) bool { return !q.vhost.isPulled(&r) }); ahead >= 0 {
			x.Room = capacity - ahead
		}
	}
	return x
}

// freeCredit returns how many deliveries the queue's consumers could take now.
func (q *queue) freeCredit() (sum int) {
	shared := map[*channel]int{} // each channel's credit that was counted for earlier consumers
	visited := 0
	for c := q.first; c != nil && sum < demandMax; c = c.next {
		if visited == consumersVisited {
			// An unexamined consumer may have credit, so ask for one message. Delivering it removes
			// the consumers without credit from the round-robin order.
			return max(sum, 1)
		}
		visited++
		n := max(min(c.ownCredit(), c.channelCredit()-shared[c.channel]), 0)
		sum += n
		if len(c.channel.consumers) > 1 {
			shared[c.channel] += n
		}
	}
	return min(sum, demandMax)
}

// capacity returns how many deliveries the queue's consumers take at a time.
func (q *queue) capacity() (sum int) {
	visited := 0
	for c := range q.consumers.all() {
		visited++
		if visited > consumersVisited {
			break
		}
		if !c.available() {
			continue
		}
		sum += max(min(c.ownCredit(), c.channelCredit()), 0) + int(max(c.InFlight, c.Unwritten))
		if sum >= PullMessagesMax {
			return PullMessagesMax
		}
	}
	return sum
}

// ownCredit returns how many more deliveries a consumer's prefetch, or its limit of unwritten
// deliveries, allows.
func (c *consumer) ownCredit() int {
	switch {
	case !c.credit():
		return 0
	case c.windowed():
		return windowMessages - int(c.Unwritten)
	}
	return int(c.Limit - (c.InFlight - c.Owed))
}

// channelCredit returns how many more deliveries the limits of a consumer's channel allow.
func (c *consumer) channelCredit() int {
	h, n := c.channel, demandMax
	if h.Granted > 0 {
		n = int(min(h.Granted-min(h.Given+1, h.Granted), demandMax))
	}
	if h.Limit > 0 && !c.NoAck {
		n = min(n, int(h.Limit)-int(h.InFlight-h.Owed))
	}
	return n
}

// InTransit is a message that one fragment has set aside for transfer to another.
type InTransit struct {
	Sequence uint64
	Queue    uint32 // its id at the destination; 0 if it has been deleted
	History  []byte // opaque
	Record   message.Part
	Parts    []message.Part
}

// InTransit returns the messages that are set aside for the fragment in group `to`, in order. It
// returns none and false until the entry.PullOffer whose Offers equals offers has been applied.
func (m *View) InTransit(k VhostKey, to, offers uint64) (list []InTransit, offered bool) {
	v := m.fragmentOf(k)
	if v == nil || v.fragmentIndex(to) < 0 {
		return nil, true
	}
	peer := v.fragmentIndex(to)
	if v.pulls.Peers[peer].Offers == offers {
		return nil, false
	}
	for _, x := range v.pulls.outgoing[peer] {
		r := x.ref()
		t := InTransit{Sequence: x.ID, Record: message.Part{Loc: x.Loc, Size: x.Size}, Parts: v.partsOf(&r)}
		if q := v.queue[x.Queue]; q != nil {
			t.Queue = x.RemoteQueue
			t.History = q.appendHistory(nil, &r)
		} else {
			t.History = (&queue{vhost: v}).appendHistory(nil, &ready.Ref{})
		}
		list = append(list, t)
	}
	return list, true
}

// Receipt records how far a fragment has received the messages that one other fragment sends it.
type Receipt struct {
	Vhost    uint32 // the vhost's number in the group; 0 if the group does not have it
	Received uint64 // the last sequence
	PartsOf  uint64 // sequence of the large message that is arriving
	Parts    int    // number of parts received of the message PartsOf
}

// Receipt returns how far this fragment has received the messages of the fragment in group `from`.
func (m *View) Receipt(k VhostKey, from uint64) Receipt {
	v := m.fragmentOf(k)
	if v == nil || v.fragmentIndex(from) < 0 {
		return Receipt{}
	}
	x := &v.pulls.Peers[v.fragmentIndex(from)]
	return Receipt{Vhost: v.Vhost, Received: x.Received, PartsOf: x.PartsOf, Parts: len(x.Parts)}
}

// Carry returns the next commands that transfer messages from the fragment in group `from`, until
// they have limit bytes. r is how far the destination has received them, and advances as if the
// commands were applied. The caller reads each command's content at the sending fragment, and sets
// it.
func Carry(messages []InTransit, from uint64, r *Receipt, limit int) (commands []entry.Carrier, contents []message.Part) {
	for i := 0; i < len(messages) && limit > 0; {
		t := &messages[i]
		if t.Sequence <= r.Received {
			i++
			continue
		}
		id := entry.Pulled{Vhost: r.Vhost, From: from, After: r.Received, Sequence: t.Sequence}
		if r.PartsOf != t.Sequence {
			r.PartsOf = t.Sequence
			r.Parts = 0
		}
		if r.Parts < len(t.Parts) {
			commands = append(commands, &entry.PullPart{Pulled: id, Index: uint32(r.Parts)})
			contents = append(contents, t.Parts[r.Parts])
			r.Parts++
		} else {
			commands = append(commands, &entry.PullAccept{Pulled: id, Queue: t.Queue, Parts: uint32(len(t.Parts)), History: t.History})
			contents = append(contents, t.Record)
			limit -= len(t.History)
			*r = Receipt{Vhost: r.Vhost, Received: t.Sequence}
		}
		limit -= int(contents[len(contents)-1].Size)
	}
	return commands, contents
}

// A message with a short TTL can expire before a pull takes it to an idle consumer of another fragment.
// This file finds the queues of such messages for the operator. The findings are not replicated
// state, and no command reads them.

const (
	shortTTL          = 1000 // a pull may take this many milliseconds
	shortExpiriesKept = 32   // the queues of a group whose short expiries are reported
)

// ShortExpiry describes a queue in which a message expired sooner than it could be pulled.
type ShortExpiry struct {
	Vhost, Queue string
	Fragments    entry.Fragments
	At           int64 // the time of the last such expiry, Unix ms
}

type shortExpiry struct {
	queue *queue
	at    int64
}

// watchExpiry notes that a message expires in a fragment.
func (m *Machine) watchExpiry(q *queue, r *ready.Ref) {
	arrived := cmp.Or(q.vhost.arrivedAt(r.Number), m.header.Stamp) // an arrival is recorded at the end of its entry
	if q.vhost.isPulled(r) || q.expiresAt(r)-arrived >= shortTTL {
		return
	}
	m.shortExpiries = slices.DeleteFunc(m.shortExpiries, func(x shortExpiry) bool { return x.queue == q })
	if len(m.shortExpiries) == shortExpiriesKept {
		m.shortExpiries = slices.Delete(m.shortExpiries, 0, 1)
	}
	m.shortExpiries = append(m.shortExpiries, shortExpiry{q, m.header.Stamp})
}

// ShortExpiries returns the queues of fragments in which a message with a TTL of less than a second has
// last expired, at most 32.
func (m *View) ShortExpiries() (list []ShortExpiry) {
	for _, x := range m.shortExpiries {
		if v := x.queue.vhost; !x.queue.gone && !v.hidden() {
			list = append(list, ShortExpiry{Vhost: v.Name, Queue: x.queue.Name, Fragments: v.Fragments, At: x.at})
		}
	}
	return list
}
