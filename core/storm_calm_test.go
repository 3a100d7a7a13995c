package core_test

import (
	"reflect"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// published identifies a publish by its session and deduplication id.
type published struct {
	session uint64
	id      string
}

// calm checks each entry's effect on every message. No message may vanish without a cause in the
// entry, reappear, lose its metadata, overtake another, or be enqueued twice.
type calm struct {
	off   bool // disables the checks, which assume that a command takes effect in its own entry
	t     coretest.TB
	d     *coretest.Driver
	taken map[published]int64 // when each publish with an id was accepted

	node     uint64
	cmds     []entry.Command
	had      map[core.CopyOf]core.Copy
	queues   map[[2]uint32]core.QueueLook
	last     map[uint32]core.Minted
	deferred bool // commands of earlier entries may take effect in this one
	refused  bool // a command of the entry was refused
	// remarked is set if the entry has a settlement with annotations.
	remarked bool

	records map[message.Loc]taken     // all publishes so far, by log location
	entered map[published]message.Loc // the publishes that have entered a queue

	kept     map[core.MessageOf]core.Annotations
	topology uint64
	seen     *inquests
}

func (c *calm) before(node uint64, cmds []entry.Command) {
	if c.off {
		return
	}
	c.node, c.remarked = node, false
	c.deferred = core.Defers(c.d.Machine)
	cmds = slices.Clone(cmds)
	for i, cmd := range cmds {
		if x, ok := cmd.(*entry.Modify); ok {
			cmds[i], c.remarked = &x.Settle, true
		}
	}
	c.cmds, c.had, c.queues, c.last = cmds, core.Copies(c.d.Machine), core.QueueLooks(c.d.Machine), core.MintedBy(c.d.Machine)
	c.kept, c.topology = core.Annotated(c.d.Machine), core.Topology(c.d.Machine)
}

func (c *calm) after(effects []core.Effect) {
	if c.off {
		return
	}
	if c.deferred || core.Defers(c.d.Machine) { // a command waits for overdue messages
		return
	}
	c.refused = len(only(effects, core.EffectRefused)) > 0
	has := core.Copies(c.d.Machine)
	still := core.QueueLooks(c.d.Machine)
	c.followRequeued(has, still)
	for at, old := range c.had {
		x, ok := has[at]
		look, there := still[[2]uint32{at.Vhost, at.Queue}]
		switch {
		case ok:
			c.same(at, &old, &x)
		case there && !c.mayEnd(at, &old, &look):
			c.t.Fatalf("message %d of %s is lost: %+v", at.Number, look.Name, old)
		}
	}
	for at := range has {
		if _, ok := c.had[at]; !ok && at.Number <= c.last[at.Vhost].Messages {
			c.t.Fatalf("message %d of queue %d has come back, the last was %d", at.Number, at.Queue, c.last[at.Vhost].Messages)
		}
	}
	if len(c.cmds) == 1 { // in a longer batch, a message may have been delivered and requeued
		c.inOrder(has)
	}
	c.keyed(has, still)
	c.note()
	c.marked(has, still)
	c.inquire(has, still)
	c.answered(effects)
	c.once(has, len(only(effects, core.EffectConfirmed)) > 0)
}

// followRequeued gives the messages that have moved to the back of their queues their new numbers in
// c.had, so that they are checked like those that have stayed.
func (c *calm) followRequeued(has map[core.CopyOf]core.Copy, looks map[[2]uint32]core.QueueLook) {
	toBack := c.d.Machine.QuorumRules().RequeueToBack && !c.only(entry.KindTick)
	kept := core.Annotated(c.d.Machine)
	for at, x := range has {
		if _, had := c.had[at]; had {
			continue
		}
		requeued := toBack && x.Redelivered && looks[[2]uint32{at.Vhost, at.Queue}].DeliveryLimit < 0
		for before, old := range c.had {
			_, stays := has[before]
			if stays || before.Vhost != at.Vhost || before.Queue != at.Queue || old.Loc != x.Loc || (!requeued && !old.Scheduled) {
				continue
			}
			// A dead letter that returns to its queue has other annotations.
			was := c.kept[core.MessageOf{Vhost: at.Vhost, Number: before.Number}]
			if reflect.DeepEqual(was, kept[core.MessageOf{Vhost: at.Vhost, Number: at.Number}]) {
				delete(c.had, before)
				c.had[at] = old
				if annotations, has := kept[core.MessageOf{Vhost: at.Vhost, Number: at.Number}]; has {
					c.kept[core.MessageOf{Vhost: at.Vhost, Number: at.Number}] = annotations
				}
				break
			}
		}
	}
}

// same checks that a message's fixed fields are unchanged, and that its failure count and
// redelivered flag were not reset.
func (c *calm) same(at core.CopyOf, old, x *core.Copy) {
	if old.Loc != x.Loc || old.Size != x.Size || old.Priority != x.Priority || old.Expires != x.Expires || old.Group != x.Group ||
		(old.Redelivered && !x.Redelivered) || x.Failures < old.Failures {
		c.t.Fatalf("message %d of queue %d was %+v and is %+v", at.Number, at.Queue, old, x)
	}
	if x.Remarks != old.Remarks && !c.remarked {
		c.t.Fatalf("of message %d of queue %d %q was said, and it is %q", at.Number, at.Queue, old.Remarks, x.Remarks)
	}
	if x.Failures > old.Failures && len(c.cmds) == 1 && old.Place != core.CopyInFlight {
		c.t.Fatalf("message %d of queue %d has failed though nobody had it: %+v, %+v", at.Number, at.Queue, old, x)
	}
	if old.Place == core.CopyWaiting && x.Place != core.CopyWaiting && old.Until > c.d.Machine.Stamp() {
		c.t.Fatalf("message %d of queue %d returns at %d, before its time: %+v", at.Number, at.Queue, c.d.Machine.Stamp(), old)
	}
}

// mayEnd reports whether the entry explains a message's removal from a queue that still exists.
func (c *calm) mayEnd(at core.CopyOf, old *core.Copy, look *core.QueueLook) bool {
	if (old.Expires != 0 && old.Expires <= c.d.Machine.Stamp()) || look.Limited || c.queues[[2]uint32{at.Vhost, at.Queue}].Limited {
		return true
	}
	if old.Died != 0 && !c.only(entry.KindPublish, entry.KindFragment, entry.KindConsume,
		entry.KindGet, entry.KindWritten, entry.KindSettle) {
		return true
	}
	if c.refused && (old.Place == core.CopyUnwritten || len(c.cmds) > 1) { // it may have been delivered in this batch
		return true
	}
	limited := look.DeliveryLimit >= 0 && int64(old.Failures) >= look.DeliveryLimit
	if old.Place == core.CopyInFlight && limited &&
		(c.refused || !c.only(entry.KindPublish, entry.KindFragment, entry.KindConsume, entry.KindGet, entry.KindWritten)) {
		return true
	}
	for _, cmd := range c.cmds {
		switch x := cmd.(type) {
		case *entry.QueuePurge:
			if x.Name == look.Name && (old.Place == core.CopyReady || old.Place == core.CopyWaiting) {
				return true
			}
		case *entry.Remove:
			if x.Queue == look.Name && x.Number == at.Number && old.Place == core.CopyReady {
				return true
			}
		case *entry.DelayEnd:
			if x.Queue == look.Name && !x.Release && old.Place == core.CopyWaiting {
				return true
			}
		case *entry.Settle:
			if c.holds(&x.Ref, old) && (len(c.cmds) > 1 || x.Outcome == entry.Accepted || x.Outcome == entry.Rejected) {
				return true
			}
		case *entry.TxCommit:
			if c.holds(&x.Ref, old) {
				return true
			}
		case *entry.Written:
			if c.holds(&x.Ref, old) && (old.Place == core.CopyUnwritten || len(c.cmds) > 1) {
				return true
			}
			// These commands remove no message: a no-ack delivery stays until it is written.
		case *entry.Get, *entry.Consume, *entry.Publish, *entry.Fragment:
		default:
			if old.Place == core.CopyUnwritten || len(c.cmds) > 1 {
				return true
			}
		}
	}
	return false
}

func (c *calm) only(kinds ...entry.Kind) bool {
	for _, cmd := range c.cmds {
		found := false
		for _, k := range kinds {
			found = found || cmd.Kind() == k
		}
		if !found {
			return false
		}
	}
	return true
}

// holds reports whether a channel has, or within this batch may have got, a message.
func (c *calm) holds(r *entry.Ref, old *core.Copy) bool {
	return (old.Session == r.Session && old.Channel == r.Channel) || len(c.cmds) > 1
}

// inOrder checks that no newly delivered message has overtaken one that stayed ready.
func (c *calm) inOrder(has map[core.CopyOf]core.Copy) {
	type first struct {
		number   uint64
		priority int
	}
	waits := map[[3]uint64]first{} // by queue and message group
	for at, x := range has {
		old, ok := c.had[at]
		if !ok || x.Place != core.CopyReady || old.Place != core.CopyReady || x.Expires != 0 {
			continue
		}
		q := [3]uint64{uint64(at.Vhost), uint64(at.Queue), x.Group}
		if w, ok := waits[q]; !ok || x.Priority > w.priority || (x.Priority == w.priority && at.Number < w.number) {
			waits[q] = first{at.Number, x.Priority}
		}
	}
	for at, x := range has {
		old, ok := c.had[at]
		w, some := waits[[3]uint64{uint64(at.Vhost), uint64(at.Queue), x.Group}]
		if !some || (x.Place != core.CopyInFlight && x.Place != core.CopyUnwritten) || (ok && old.Place != core.CopyReady) {
			continue
		}
		if w.priority > x.Priority || (w.priority == x.Priority && w.number < at.Number) {
			c.t.Fatalf("message %d of queue %d has overtaken %d: %+v", at.Number, at.Queue, w.number, x)
		}
		if x.Expires != 0 && x.Expires < c.d.Machine.Stamp() {
			c.t.Fatalf("message %d of queue %d was delivered at %d though it had expired: %+v", at.Number, at.Queue, c.d.Machine.Stamp(), x)
		}
	}
}

// answered checks that an entry's only publish, on a channel in confirm mode, gets exactly one
// confirm, nack or refusal.
func (c *calm) answered(effects []core.Effect) {
	if len(c.cmds) != 1 {
		return
	}
	p, ok := c.cmds[0].(*entry.Publish)
	if !ok {
		return
	}
	n := 0
	for i := range effects {
		e := &effects[i]
		switch {
		case e.Session != p.Session || e.Channel != p.Channel:
		case e.Kind == core.EffectConfirmed || e.Kind == core.EffectNacked:
			n += int(e.Count)
		case e.Kind == core.EffectRefused:
			n++
		}
	}
	if look, _ := core.LookAt(c.d.Machine, p.Session, p.Channel); n > 1 || (look.Confirm && n != 1 && !c.stale(p)) {
		c.t.Fatalf("%d answers to a publish", n)
	}
}

// remembered is the minimum lifetime of a deduplication id, in milliseconds.
const remembered = 600_000

// once checks that a duplicate of a confirmed publish enqueues nothing. Unconfirmed ones are
// exempt, because they may have been rejected and dead-lettered.
func (c *calm) once(has map[core.CopyOf]core.Copy, confirmed bool) {
	p, ok := c.cmds[0].(*entry.Publish)
	if !ok || len(c.cmds) != 1 || len(p.DedupID) == 0 {
		return
	}
	what := published{p.Session, string(p.DedupID)}
	vhost := core.VhostNumber(c.d.Machine, p.Session)
	minted := core.MintedBy(c.d.Machine)[vhost]
	if at, before := c.taken[what]; before && !p.First && c.d.Machine.Stamp() < at+remembered && minted != c.last[vhost] {
		c.t.Fatalf("session %d has published %q at %d, and it is taken in again", p.Session, p.DedupID, at)
	}
	entered := minted.Delayed > c.last[vhost].Delayed
	for at := range has {
		_, had := c.had[at]
		entered = entered || (at.Vhost == vhost && !had)
	}
	if look, _ := core.LookAt(c.d.Machine, p.Session, p.Channel); entered && confirmed && !look.Tx && core.IsNamed(c.d.Machine, p.Session) {
		c.taken[what] = c.d.Machine.Stamp()
	}
}

func (c *calm) stale(p *entry.Publish) bool {
	g := c.d.Machine.Link().Fence
	if g.Fenced {
		return true
	}
	for _, v := range c.d.Machine.Vhosts() {
		for _, s := range coretest.Sessions(&c.d.Machine.View, v.Name) {
			if s.ID == p.Session {
				return s.Epoch != p.Epoch || s.Node != c.node
			}
		}
	}
	return true
}
