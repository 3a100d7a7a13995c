package core_test

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// inquest checks the dead letters of an entry with one command. Each new dead letter must match a
// message that died, record the right cause, and reach the right queues. Each message that must
// have died needs a dead letter. The expectations are computed independently, except that they use
// the state machine's router.
type inquest struct {
	*calm
	has     map[core.CopyOf]core.Copy
	looks   map[[2]uint32]core.QueueLook
	letters map[core.MessageOf]core.Annotations
	victims map[message.Loc][]*victim // messages that have left their queues, by content location
	placed  map[core.MessageOf][]uint32
	still   bool // the entry changed no exchange, binding or policy
}

// victim is a message that has left its queue.
type victim struct {
	at          core.CopyOf
	look        core.QueueLook
	annotations *core.Annotations // nil for none
	reasons     []string          // why it may have died
	certain     bool              // dead-lettering is the only explanation for its removal
	died        int64             // stamp, 0 for now
	number      uint64            // number of its dead letter, 0 for none
	reason      string            // the reason that its dead letter records
	tag         uint64            // its delivery tag, if it was in flight
	session     uint64
	channel     uint16
	lane        int
}

// inFlight reports whether the message died while it was delivered to a client.
func (v *victim) inFlight() bool { return v.reason == "rejected" || v.reason == "delivery_limit" }

// inquests counts the cases that a run's dead-letter checks have covered.
type inquests struct {
	letters      int // dead letters created
	unknown      int // dead letters whose original is unknown, because it was delayed or in a transaction
	destinations int // dead letters whose destinations could be predicted
	deaths       int // messages that certainly died
	ordered      int // pairs of dead letters with a guaranteed order
}

func (c *calm) inquire(has map[core.CopyOf]core.Copy, looks map[[2]uint32]core.QueueLook) {
	if len(c.cmds) != 1 {
		return
	}
	q := &inquest{calm: c, has: has, looks: looks, letters: core.Annotated(c.d.Machine), victims: map[message.Loc][]*victim{},
		placed: map[core.MessageOf][]uint32{}, still: core.Topology(c.d.Machine) == c.topology}
	q.findVictims()
	born := q.born()
	for _, at := range born {
		q.explain(at)
	}
	q.deaths()
	q.order()
}

// born lists the dead letters that are new, by number.
func (q *inquest) born() []core.MessageOf {
	var list []core.MessageOf
	for at := range q.has {
		if _, had := q.had[at]; had || !q.letters[core.MessageOf{Vhost: at.Vhost, Number: at.Number}].Moved {
			continue
		}
		of := core.MessageOf{Vhost: at.Vhost, Number: at.Number}
		if q.placed[of] == nil {
			list = append(list, of)
		}
		q.placed[of] = append(q.placed[of], at.Queue)
	}
	slices.SortFunc(list, func(a, b core.MessageOf) int { return int(a.Vhost) - int(b.Vhost) + 10*(int(a.Number)-int(b.Number)) })
	return list
}

func (q *inquest) findVictims() {
	for at, old := range q.had {
		if _, ok := q.has[at]; ok {
			continue
		}
		look, there := q.looks[[2]uint32{at.Vhost, at.Queue}]
		if !there { // the message may have died before its queue was deleted
			look = q.queues[[2]uint32{at.Vhost, at.Queue}]
		}
		v := &victim{at: at, look: look, died: old.Died, tag: old.Tag, session: old.Session, channel: old.Channel, lane: old.Priority}
		if letter, ok := q.kept[core.MessageOf{Vhost: at.Vhost, Number: at.Number}]; ok {
			v.annotations = &letter
		} else if p, ok := q.records[old.Loc]; ok {
			v.annotations = &p.annotations
		}
		var other bool
		v.reasons, other = q.outcomes(&old, &look)
		v.certain = !other && there && len(v.reasons) > 0
		q.victims[old.Loc] = append(q.victims[old.Loc], v)
	}
	for _, list := range q.victims { // of two equal messages, the older one has the earlier dead letter
		slices.SortFunc(list, func(a, b *victim) int {
			return cmp.Or(cmp.Compare(a.at.Number, b.at.Number), cmp.Compare(a.at.Queue, b.at.Queue))
		})
	}
}

// outcomes returns the reasons for which a message may have died, and whether it may have left its
// queue in another way.
func (q *inquest) outcomes(old *core.Copy, look *core.QueueLook) (reasons []string, other bool) {
	if old.Place == core.CopyUnwritten {
		other = true
	}
	if _, purge := q.cmds[0].(*entry.QueuePurge); old.Died != 0 {
		return []string{old.Reason}, purge
	}
	switch x := q.cmds[0].(type) {
	case *entry.Remove, *entry.DelayEnd: // calm.mayEnd checks which message it was; the next one may then expire
		other = true
	case *entry.QueuePurge:
		if !q.refused && x.Name == look.Name && (old.Place == core.CopyReady || old.Place == core.CopyWaiting) {
			return nil, true
		}
	case *entry.TxCommit:
		if q.holds(&x.Ref, old) {
			return []string{"rejected", "delivery_limit", "maxlen", "expired"}, true
		}
	case *entry.Settle:
		switch {
		case !q.holds(&x.Ref, old) || q.refused:
		case x.Outcome == entry.Accepted:
			return nil, true
		case x.Outcome == entry.Rejected:
			return []string{"rejected"}, false
		}
	}
	if old.Place == core.CopyInFlight && look.DeliveryLimit >= 0 && int64(old.Failures) >= look.DeliveryLimit {
		reasons = append(reasons, "delivery_limit")
	}
	if old.Expires != 0 && old.Expires <= q.d.Machine.Stamp() {
		reasons = append(reasons, "expired")
	}
	if look.Limited {
		reasons = append(reasons, "maxlen")
	}
	return reasons, other
}

// die returns the expected annotations and routing keys of a message's dead letter.
func (q *inquest) die(old *core.Annotations, look *core.QueueLook, reason string, died int64) (x core.Annotations, keys []string) {
	if died == 0 {
		died = q.d.Machine.Stamp()
	}
	death := core.Death{Queue: look.Name, Reason: reason, Count: 1, Time: died / 1000, Published: old == nil || !old.Moved}
	x = core.Annotations{Key: look.Name, Moved: true, Exchange: look.Exchange, FirstQueue: look.Name, FirstReason: reason}
	keys = []string{x.Key}
	if old != nil {
		x.Key = old.Key
		x.CC = old.CC
		x.Headers = old.Headers
		x.Priority = old.Priority
		x.Lowest = old.Lowest
		x.NewKey = old.NewKey
		keys = append(append([]string{x.Key}, old.CC...), old.BCC...)
	}
	if old != nil && old.Moved {
		x.FirstQueue, x.FirstReason = old.FirstQueue, old.FirstReason
		death.Exchange, death.Keys = old.Exchange, append([]string{old.Key}, old.CC...)
		for _, d := range old.Deaths {
			if d.Queue == death.Queue && d.Reason == reason {
				d.Count++
				d.Redriven = false
				death = d
				continue
			}
			x.Deaths = append(x.Deaths, d)
		}
	}
	x.Deaths = append([]core.Death{death}, x.Deaths...)
	if look.KeyGiven {
		x.Key, x.CC, x.NewKey, keys = look.Key, nil, true, []string{look.Key}
	}
	return x, keys
}

// leads returns a dead letter's destinations, assuming that none is full. seed is the vhost's
// previous message number.
func (q *inquest) leads(vhost uint32, x *core.Annotations, keys []string, headers []byte, seed uint64) []uint32 {
	routes := core.RoutesOf(q.d.Machine, vhost, x.Exchange, keys, headers, seed)
	return slices.DeleteFunc(routes, func(id uint32) bool {
		name := q.looks[[2]uint32{vhost, id}].Name
		for _, d := range x.Deaths {
			if d.Reason == "rejected" || d.Redriven {
				return false
			}
			if d.Queue == name {
				return true // a cycle without a client's reject
			}
		}
		return false
	})
}

// explain finds the message from which a new dead letter was made.
func (q *inquest) explain(at core.MessageOf) {
	letter := q.letters[at]
	loc := q.has[core.CopyOf{Vhost: at.Vhost, Queue: q.placed[at][0], Number: at.Number}].Loc
	q.seen.letters++
	for _, v := range q.victims[loc] {
		for _, reason := range v.reasons {
			x, keys := q.die(v.annotations, &v.look, reason, v.died)
			if v.number == 0 && v.look.DeadLetters && v.at.Vhost == at.Vhost && reflect.DeepEqual(x, letter) {
				v.number, v.reason = at.Number, reason
				q.arrived(at, &x, keys, loc)
				return
			}
		}
	}
	if len(q.victims[loc]) == 0 && !q.publishedNow(loc) { // it came from a delay or a commit
		q.seen.unknown++
		return
	}
	if slices.ContainsFunc(q.victims[loc], func(v *victim) bool { return v.died != 0 && !v.look.DeadLetters }) {
		q.seen.unknown++ // it has waited since a time when its queue had a dead-letter exchange
		return
	}
	keys, ok, all := q.inPassing(at, &letter, loc)
	switch {
	case ok:
		q.arrived(at, &letter, keys, loc)
		return
	case !all || q.mayBeDuplicate(loc) || core.DiedBeforeItsDelay(q.d.Machine, at):
		q.seen.unknown++
		return
	}
	q.t.Fatalf("message %d, %+v, is the letter of none that has died: %s", at.Number, letter, q.describe(loc))
}

func (q *inquest) describe(loc message.Loc) (text string) {
	for _, v := range q.victims[loc] {
		text += fmt.Sprintf("\n  %d of %s, annotations %+v, may be %v", v.at.Number, v.look.Name, v.annotations, v.reasons)
	}
	return text
}

func (q *inquest) publishedNow(loc message.Loc) bool {
	_, ok := q.cmds[0].(*entry.Publish)
	return ok && loc.Index() == q.d.Index
}

// corpse is a message that may have died in a queue within the entry.
type corpse struct {
	annotations *core.Annotations
	queue       uint32
	reasons     []string
	died        int64
}

// corpsesMax limits the messages that are examined in the search for a dead letter's original.
const corpsesMax = 400

// inPassing searches for a dead letter's original among the messages that were both created and
// dead-lettered in this entry. It returns the routing keys used; all is false if the search was
// abandoned.
func (q *inquest) inPassing(at core.MessageOf, letter *core.Annotations, loc message.Loc) (keys []string, found, all bool) {
	var list []corpse
	for _, v := range q.victims[loc] {
		if v.look.DeadLetters {
			list = append(list, corpse{v.annotations, v.at.Queue, v.reasons, v.died})
		}
	}
	if q.publishedNow(loc) {
		list = append(list, q.published(at.Vhost)...)
	}
	seen := map[string]bool{}
	for i := 0; i < len(list) && i < corpsesMax; i++ {
		c := list[i]
		look := q.looks[[2]uint32{at.Vhost, c.queue}]
		for _, reason := range c.reasons {
			x, keys := q.die(c.annotations, &look, reason, c.died)
			if reflect.DeepEqual(x, *letter) {
				return keys, true, true
			}
			for seed := q.last[at.Vhost].Messages; seed < at.Number; seed++ {
				for _, id := range q.leads(at.Vhost, &x, keys, q.headersOf(loc), seed) {
					if what := fmt.Sprint(id, x); !seen[what] {
						seen[what] = true
						list = append(list, q.corpse(at.Vhost, id, &x))
					}
				}
			}
		}
	}
	return nil, false, len(list) <= corpsesMax
}

// corpse returns a possible original of a dead letter: a message that enters a queue and is
// dead-lettered there at once.
func (q *inquest) corpse(vhost, id uint32, x *core.Annotations) corpse {
	c := corpse{annotations: x, queue: id}
	look := q.looks[[2]uint32{vhost, id}]
	if !look.DeadLetters {
		return c
	}
	if !look.KeepsDeadLetters {
		c.reasons = append(c.reasons, "maxlen")
	}
	if look.ExpiresAtOnce {
		c.reasons = append(c.reasons, "expired")
	}
	return c
}

// published returns the entry's publish as a possible original of dead letters, once for each queue
// that it has entered.
func (q *inquest) published(vhost uint32) (list []corpse) {
	r, properties := read(q.cmds[0].(*entry.Publish))
	x := annotationsOf(&r, &properties)
	keys := append(append([]string{x.Key}, x.CC...), x.BCC...)
	for _, id := range core.RoutesOf(q.d.Machine, vhost, string(r.Exchange), keys, properties.Headers, q.last[vhost].Messages) {
		c := q.corpse(vhost, id, &x)
		if properties.Set&message.PropExpiration != 0 && properties.Expiration == "0" {
			c.reasons = append(c.reasons, "expired")
		}
		list = append(list, c)
		if c.annotations = nil; len(r.Exchange) == 0 {
			list = append(list, c) // the same message without annotations
		}
	}
	return list
}

// headersOf are the headers that a message was published with.
func (q *inquest) headersOf(loc message.Loc) []byte { return q.records[loc].headers }

// mayBeDuplicate reports whether deduplication may change a message's routes.
// TestDeduplicationBehavesAsTheModel predicts those.
func (q *inquest) mayBeDuplicate(loc message.Loc) bool {
	p, known := q.records[loc]
	return !known || bytes.Contains(p.headers, []byte(deduplicationHeader))
}

// arrived checks that a dead letter is in the expected queues.
func (q *inquest) arrived(at core.MessageOf, x *core.Annotations, keys []string, loc message.Loc) {
	if !q.still || q.mayBeDuplicate(loc) {
		return
	}
	q.seen.destinations++
	leads := q.leads(at.Vhost, x, keys, q.headersOf(loc), at.Number-1)
	for _, id := range q.placed[at] {
		if !slices.Contains(leads, id) {
			q.t.Fatalf("dead letter %d, %+v, is in queue %d, and %q leads by %q to %v", at.Number, *x, id, x.Exchange, keys, leads)
		}
	}
	for _, id := range leads {
		if look := q.looks[[2]uint32{at.Vhost, id}]; look.KeepsDeadLetters && !slices.Contains(q.placed[at], id) {
			q.t.Fatalf("dead letter %d, %+v, is not in %s, where %q leads by %q", at.Number, *x, look.Name, x.Exchange, keys)
		}
	}
}

// deaths checks that each message that certainly died has a dead letter, if a destination would
// have kept it.
func (q *inquest) deaths() {
	for loc, list := range q.victims {
		for _, v := range list {
			if v.number != 0 || !v.certain || !v.look.DeadLetters || !q.still || q.mayBeDuplicate(loc) {
				continue
			}
			q.seen.deaths++
			kept := 0
			for _, reason := range v.reasons {
				x, keys := q.die(v.annotations, &v.look, reason, v.died)
				in := func(seed uint64) bool {
					return slices.ContainsFunc(q.leads(v.at.Vhost, &x, keys, q.headersOf(loc), seed), func(id uint32) bool {
						return q.looks[[2]uint32{v.at.Vhost, id}].KeepsDeadLetters
					})
				}
				always := true
				for seed := q.last[v.at.Vhost].Messages; seed <= core.MintedBy(q.d.Machine)[v.at.Vhost].Messages; seed++ {
					always = always && in(seed)
				}
				if always {
					kept++
				}
			}
			if kept == len(v.reasons) {
				q.t.Fatalf("message %d of %s, annotations %+v, has died of %v, and there is no letter",
					v.at.Number, v.look.Name, v.annotations, v.reasons)
			}
		}
	}
}

// order checks that dead letters with the same queue and reason keep their order in the queue, or
// their order of settlement.
func (q *inquest) order() {
	type cause struct {
		vhost, queue uint32
		reason       string
		lane         int
		session      uint64 // deliveries in flight are ordered only within a channel
		channel      uint16
		due          int64 // scheduled messages enter their queue in the order of their times
	}
	all := map[cause][]*victim{}
	for _, list := range q.victims {
		for _, v := range list {
			_, commit := q.cmds[0].(*entry.TxCommit) // a commit follows the order of its settlements
			if v.number != 0 && !commit {
				at := cause{vhost: v.at.Vhost, queue: v.at.Queue, reason: v.reason, lane: v.lane}
				if v.inFlight() {
					at.session, at.channel = v.session, v.channel
				}
				if old := q.had[v.at]; old.Scheduled {
					at.due = old.Until
				}
				all[at] = append(all[at], v)
			}
		}
	}
	for at, list := range all {
		slices.SortFunc(list, func(a, b *victim) int {
			if a.inFlight() {
				return int(a.tag) - int(b.tag)
			}
			return int(a.at.Number) - int(b.at.Number)
		})
		for i := 1; i < len(list); i++ {
			q.seen.ordered++
			if list[i].number < list[i-1].number {
				q.t.Fatalf("of what died of %+v, %d has letter %d, and %d behind it letter %d",
					at, list[i-1].at.Number, list[i-1].number, list[i].at.Number, list[i].number)
			}
		}
	}
}
