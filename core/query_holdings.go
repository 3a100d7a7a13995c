package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// This file lists the messages from which an operator selects single ones. It goes by numbers, because
// positions shift while consumers run.

// HoldingState says where a message is.
type HoldingState uint8

// The states of a Holding.
const (
	HoldingReady     HoldingState = iota
	HoldingUnacked                // a consumer has it
	HoldingRetry                  // it waits for a delayed retry
	HoldingDelayed                // it waits at a delayed exchange
	HoldingLetter                 // it waits to be dead-lettered
	HoldingInTransit              // it is on its way to another fragment
	HoldingScheduled              // it waits in its queue for the delivery time that its publisher has set
)

// isDelayInQueue reports whether a message only waits in its queue for some time.
func (s HoldingState) isDelayInQueue() bool { return s == HoldingRetry || s == HoldingScheduled }

// Holding is one copy of a message that a vhost holds.
type Holding struct {
	MessageInfo // without Place; at a delayed exchange, Number only serves for a handle

	State         HoldingState
	Queue         string   // "" at a delayed exchange
	Exchange, Key string   // set at a delayed exchange
	Delay         uint64   // for entry.DelayEnd
	Due           int64    // the end of a delay, Unix ms
	BCC           []string // the hidden routing keys of a delayed message; must not be modified
	Reason        string   // why a message that waits to be dead-lettered has died
	Before, After HoldingPlace
}

// MoveNumber returns the number by which entry.Move names a message. delay is its Holding.Delay.
func MoveNumber(number, delay uint64) uint64 {
	if delay != 0 {
		return heldBack | delay
	}
	return number
}

// HoldingSearch selects the messages of a queue, or delayed messages.
type HoldingSearch struct {
	Vhost    string
	Delayed  bool     // only delayed retries and the messages at delayed exchanges
	Letters  bool     // with Delayed: only the dead letters that wait in Queue
	Queue    string   // required unless Delayed is set
	Exchange string   // only the messages at this delayed exchange
	Numbers  []uint64 // sorted; if not empty, only these messages
	Barred   ReportSet
	From     HoldingPlace
}

// HoldingPlace is the cursor of a HoldingSearch. The zero value is the start. A place is valid at every
// replica, and after a move of the vhost.
type HoldingPlace struct {
	Stage         uint8
	Until         uint64 // the stage's highest number or id, so that publishers cannot prolong it; 0 before the stage
	Part, Channel uint64 // a lane, or a session and its channel
	Item          uint64 // the last number, id or tag that was examined
	Ended         bool
}

// holdingScan is one call of Holdings.
type holdingScan struct {
	HoldingSearch
	m     *View
	v     *vhost
	q     *queue // nil if the search names none
	at    HoldingPlace
	limit int
	list  []Holding
}

// A stage examines the messages in one kind of place, and returns false if it has reached the limit.
// A queue's other places are examined before and after its ready messages, so that a message is found
// even if it is delivered or requeued during the search.
var (
	stagesOfQueue = []func(*holdingScan) bool{
		(*holdingScan).unacked, (*holdingScan).delayed, (*holdingScan).ready, (*holdingScan).unacked, (*holdingScan).delayed,
	}
	stagesOfDelays = []func(*holdingScan) bool{(*holdingScan).delayed}
)

// Holdings continues a search, and examines up to limit messages. A message that is not ready may be
// listed twice. Exclusive queues, and those with reports that the caller is barred from, count as empty.
// Holdings returns false if the group does not have the vhost or the named queue.
func (m *View) Holdings(search HoldingSearch, limit int) (list []Holding, next HoldingPlace, ok bool) {
	s := holdingScan{HoldingSearch: search, m: m, v: m.vhost[search.Vhost], at: search.From, limit: limit}
	if s.v == nil || s.v.hidden() {
		return nil, s.at, false
	}
	s.q = s.v.queueByName[s.Queue]
	if s.q == nil && (s.Queue != "" || !s.Delayed) {
		return nil, s.at, false
	}
	stages := stagesOfQueue
	if s.Delayed {
		stages = stagesOfDelays
	}
	for int(s.at.Stage) < len(stages) && (s.q == nil || s.shows(s.q)) {
		if !stages[s.at.Stage](&s) {
			return s.list, s.at, true
		}
		s.at = HoldingPlace{Stage: s.at.Stage + 1}
	}
	return s.list, HoldingPlace{Ended: true}, true
}

func (s *holdingScan) shows(q *queue) bool {
	return q != nil && q.Owner == 0 && (q.Holds&s.Barred == 0 || q.doneWithReports())
}

// examine advances the cursor to an item, or returns false if the limit is reached.
func (s *holdingScan) examine(item uint64) bool {
	if s.limit <= 0 {
		return false
	}
	s.limit--
	s.at.Item = item
	return true
}

func (s *holdingScan) wants(number uint64) bool {
	_, listed := slices.BinarySearch(s.Numbers, number)
	return listed || len(s.Numbers) == 0
}

// add lists the item that was examined last.
func (s *holdingScan) add(x Holding) {
	x.After = s.at
	x.Before = s.at
	x.Before.Item--
	s.list = append(s.list, x)
}

// holding describes a message of a queue.
func (q *queue) holding(r *ready.Ref, state HoldingState) Holding {
	content := Content{Number: r.Number, Loc: message.Loc(r.Loc), Size: r.Size, Parts: q.vhost.partsOf(r), Extra: q.extraOf(r)}
	redelivered := q.vhost.redelivered(r) || q.predatesLoss(r)
	return Holding{State: state, Queue: q.Name, MessageInfo: MessageInfo{Redelivered: redelivered, Content: content}}
}

func (s *holdingScan) ready() bool {
	s.at.Until = cmp.Or(s.at.Until, s.v.Messages)
	for s.at.Part < uint64(s.q.ready.Count()) {
		if !s.lane(s.q.ready.Lane(int(s.at.Part))) {
			return false
		}
		s.at.Part++
		s.at.Item = 0
	}
	return true
}

func (s *holdingScan) lane(lane *ready.List) bool {
	if len(s.Numbers) > 0 && lane.Len() > 0 {
		return s.numbered(lane)
	}
	for _, r := range lane.AppendAfter(nil, s.at.Item, s.limit+1) {
		if r.Number > s.at.Until {
			break
		}
		if !s.examine(r.Number) {
			return false
		}
		s.add(s.q.holding(&r, HoldingReady))
	}
	return true
}

// numbered looks up the search's numbers in a lane.
func (s *holdingScan) numbered(lane *ready.List) bool {
	from, _ := slices.BinarySearch(s.Numbers, s.at.Item+1)
	for _, number := range s.Numbers[from:] {
		if !s.examine(number) {
			return false
		}
		if r, ok := lane.Find(number); ok {
			s.add(s.q.holding(&r, HoldingReady))
		}
	}
	return true
}

func (s *holdingScan) delayed() bool {
	if s.q != nil && s.q.delayed.len() == 0 {
		return true
	}
	s.at.Until = cmp.Or(s.at.Until, s.v.Delayed)
	if len(s.Numbers) > 0 && s.Numbers[0]&heldBack != 0 { // all are the ids of delays, and not the numbers of retries
		s.at.Item = max(s.at.Item, s.Numbers[0]&^heldBack-1)
		s.at.Until = min(s.at.Until, s.Numbers[len(s.Numbers)-1]&^heldBack)
	}
	for x := range s.v.delayedAfter(s.at.Item) {
		if x.ID > s.at.Until {
			break
		}
		if !s.examine(x.ID) {
			return false
		}
		if !x.gone && s.selects(x) {
			s.add(s.m.delayedHolding(x))
		}
	}
	return true
}

func (s *holdingScan) selects(x *delayed) bool {
	state := x.holdingState()
	if state == HoldingDelayed {
		return s.q == nil && (s.Exchange == "" || s.Exchange == x.Exchange) && s.wants(heldBack|x.ID)
	}
	wanted := state.isDelayInQueue()
	if s.Letters {
		wanted = state == HoldingLetter
	}
	if s.Exchange != "" || (s.Delayed && !wanted) || (s.q != nil && s.q.ID != x.Queue) {
		return false
	}
	return s.wants(x.Number) && s.shows(s.v.queue[x.Queue])
}

func (x *delayedRow) holdingState() HoldingState {
	switch {
	case x.To != 0:
		return HoldingInTransit
	case x.Died != 0:
		return HoldingLetter
	case x.Scheduled:
		return HoldingScheduled
	case x.Queue != 0:
		return HoldingRetry
	}
	return HoldingDelayed
}

func (m *View) delayedHolding(x *delayed) (h Holding) {
	if state := x.holdingState(); state != HoldingDelayed {
		h = x.vhost.queue[x.Queue].holding(new(x.ref()), state)
		if t := x.vhost.annotationsOf(x.Number); t != nil {
			h.BCC = t.BCC
		}
	} else {
		h = Holding{State: state, Exchange: x.Exchange, Key: x.Annotations.Key}
		h.Content = x.content(x.vhost)
		h.Number = heldBack | x.ID
		h.BCC = x.Annotations.BCC
		if x.Annotations.Moved {
			x.Annotations.DescribeDeaths(&codec.Allocated(&h.Extra).Shown)
		}
	}
	if h.State == HoldingLetter {
		h.Reason = annotation.ReasonNames[x.Reason]
	}
	h.Delay = x.ID
	h.Due = x.Until
	return h
}

func (s *holdingScan) unacked() bool {
	if s.q.Unacked == 0 {
		return true
	}
	s.at.Until = cmp.Or(s.at.Until, s.v.Messages)
	from, _ := placeIn(s.v.sessions.list, s.at.Part)
	for _, owner := range s.v.sessions.list[from:] {
		if owner.ID != s.at.Part {
			if !s.examine(0) {
				return false
			}
			s.at.Part = owner.ID
			s.at.Channel = 0
		}
		first, _ := placeIn(owner.channels, s.at.Channel)
		for _, h := range owner.channels[first:] {
			if !owner.gone && !s.deliveries(h) {
				return false
			}
		}
	}
	return true
}

func (s *holdingScan) deliveries(h *channel) bool {
	if h.number() != s.at.Channel {
		if !s.examine(0) {
			return false
		}
		s.at.Channel = h.number()
	}
	for tag := h.flight.Next(s.at.Item + 1); tag != 0; tag = h.flight.Next(tag + 1) {
		if !s.examine(tag) {
			return false
		}
		r := h.flight.Get(tag)
		if r.Queue == s.q.ID && r.Flags&flagNoAck == 0 && r.Number <= s.at.Until && s.wants(r.Number) {
			s.add(s.q.holding(&r.Ref, HoldingUnacked))
		}
	}
	return true
}
