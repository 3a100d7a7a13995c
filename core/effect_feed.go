package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/effect"
	"github.com/understudy-mq/understudy/core/internal/lists"
)

// A node without a replica of the group cannot compute its clients' effects. A replica collects
// them too, and sends them to that node, which is called feeding it.

// collects reports whether the effects for a node are wanted.
func (fx *Effects) collects(node uint64) bool {
	if fx.Node == node || fx.Node == 0 {
		return true
	}
	if !fx.feeds(node) {
		return false
	}
	fx.foreign = true
	return true
}

// extendable reports whether a confirm for a node may be merged into the effect at index place. For
// a node without a replica, that effect must be of the current entry: an earlier one came from
// another replica, which sends this confirm too.
func (fx *Effects) extendable(node uint64, place int) bool {
	return place < len(fx.List) && (node == fx.Node || fx.Node == 0 || place >= fx.begun)
}

// feeds reports whether this replica collects effects for a node because the node is no voter, and
// so may have no replica.
func (fx *Effects) feeds(node uint64) bool {
	return fx.Voters != nil && node != 0 && !slices.Contains(fx.Voters, node)
}

// StreamEnd says that a stream (Kept.Stream) has messages up to the offset before Next.
type StreamEnd struct{ Stream, Next uint64 }

// Feeds separates the effects of other nodes from a replica's own, entry by entry. Call Begin
// before each Machine.Apply and Separate after it. One Feeds belongs to one Machine.
//
// A node gets the group's Summary with its first attachment under a registration, and with each
// entry that may have changed it. So it has the summary before any effect that depends on it.
type Feeds struct {
	// Self is the replica's node. If Effects.Node differs, the effects for Self are discarded, because
	// it receives them from another replica.
	Self uint64

	from    struct{ steps, events, taps int } // where the last entry begins in these lists of the Effects
	summary []byte                            // encoded; nil if it is outdated
	bounded bool                              // the summary has a vhost whose confirms depend on the standby's lag
	briefed map[uint64]uint64                 // by node: the incarnation that has had the summary

	// The remaining fields describe the entry that was applied last.
	index  uint64
	others Effects
	grown  []grownFor
	nodes  []uint64 // the nodes that receive anything for this entry
	briefs []uint64 // the nodes that receive the summary
}

type grownFor struct {
	node uint64
	StreamEnd
}

// Begin notes where the next entry's effects begin.
func (f *Feeds) Begin(fx *Effects) {
	f.from.steps = len(fx.Steps)
	f.from.events = len(fx.Events)
	f.from.taps = len(fx.Taps)
	fx.begun = len(fx.List)
}

// Nodes returns the other nodes to which effects or other data of the last entry must be sent.
func (f *Feeds) Nodes() []uint64 { return f.nodes }

// Separate removes everything from fx that entry index has added for other nodes.
func (f *Feeds) Separate(m *Machine, index uint64, fx *Effects) {
	f.forget()
	outdated, foreign := fx.outdated, fx.foreign
	if fx.outdated, fx.foreign = false, false; outdated {
		f.summary = nil
	}
	if fx.Voters == nil {
		return
	}
	f.index = index
	if foreign || outdated { // a replica that discards its own effects must also drop an EffectLink
		f.move(m, fx)
	}
	if m.link.Role == RoleStandby { // the registrations are those of the primary's nodes
		return
	}
	if outdated || m.link.Confirms != entry.GateOff || len(m.kept) > 0 {
		f.inform(m, fx, outdated)
	}
	if len(f.briefs) > 0 {
		f.summarize(m)
	}
}

// forget releases the last entry's effects, which point into that entry.
func (f *Feeds) forget() {
	if o := &f.others; len(f.nodes)+len(o.List) > 0 {
		clear(o.List)
		*o = Effects{List: o.List[:0]}
		f.grown = f.grown[:0]
		f.nodes = f.nodes[:0]
		f.briefs = f.briefs[:0]
	}
}

func include(nodes *[]uint64, node uint64) {
	if !slices.Contains(*nodes, node) {
		*nodes = append(*nodes, node)
	}
}

func (f *Feeds) move(m *Machine, fx *Effects) {
	// route reports whether an item addressed to a node stays among this replica's own effects, and
	// whether it is sent to that node.
	route := func(node uint64) (stays, goes bool) {
		if node == fx.Node || node == 0 {
			return true, false
		}
		if node != f.Self {
			include(&f.nodes, node)
		}
		return false, node != f.Self
	}
	lists.Divide(&fx.List, fx.begun, &f.others.List, func(e *Effect) (stays, goes bool) {
		switch {
		case e.Session == 0 && !answersNode(e): // for every node
			return fx.Node == f.Self, e.Kind == EffectLink
		case e.Kind == EffectAttached:
			f.brief(m.node(e.Node), fx)
		}
		return route(e.Node)
	})
	lists.Divide(&fx.Steps, f.from.steps, &f.others.Steps, func(x **Step) (bool, bool) { return route((*x).Node) })
	lists.Divide(&fx.Events, f.from.events, &f.others.Events, func(x *Event) (bool, bool) { return route(x.Node) })
	lists.Divide(&fx.Taps, f.from.taps, &f.others.Taps, func(x *Tap) (bool, bool) { return route(x.Node) })
}

// brief sends the group's Summary to a node without a replica, unless the node has had one since it
// registered.
func (f *Feeds) brief(n *node, fx *Effects) {
	if n == nil || n.Node == f.Self || !fx.feeds(n.Node) || f.briefed[n.Node] == n.Incarnation {
		return
	}
	if f.briefed == nil {
		f.briefed = map[uint64]uint64{}
	}
	f.briefed[n.Node] = n.Incarnation
	include(&f.briefs, n.Node)
}

// inform adds the data that a node without a replica needs besides effects: a changed Summary, and
// the new ends of the streams that it reads. If confirms allow a bounded replication lag, the node
// also gets the index of every entry, to measure that lag.
func (f *Feeds) inform(m *Machine, fx *Effects, outdated bool) {
	fed := false
	for _, n := range m.nodes {
		if !n.Up || n.Node == f.Self || !fx.feeds(n.Node) {
			continue
		}
		fed = true
		f.summarize(m)
		if outdated {
			include(&f.briefs, n.Node)
		}
		if outdated || f.bounded {
			include(&f.nodes, n.Node)
		}
	}
	if fed {
		f.noteGrown(m, fx)
	}
}

func (f *Feeds) noteGrown(m *Machine, fx *Effects) {
	var seen map[uint64]bool
	for i := len(m.kept) - 1; i >= 0; i-- {
		k := &m.kept[i]
		if k.Kind != KeptMessage || seen[k.Stream] {
			continue
		}
		if seen == nil {
			seen = map[uint64]bool{}
		}
		seen[k.Stream] = true
		var told []uint64
		for _, c := range m.readersOf(k.Stream) {
			if node := c.channel.session.Node; node != f.Self && fx.feeds(node) && !slices.Contains(told, node) {
				told = append(told, node)
				include(&f.nodes, node)
				f.grown = append(f.grown, grownFor{node, StreamEnd{k.Stream, k.Offset + 1}})
			}
		}
	}
}

// readersOf returns the consumers of a stream (Kept.Stream).
func (m *Machine) readersOf(stream uint64) []*consumer {
	at, found := slices.BinarySearchFunc(m.vhosts, uint32(stream>>32), func(v *vhost, number uint32) int {
		return cmp.Compare(v.Vhost, number)
	})
	if !found || m.vhosts[at].queue[uint32(stream)] == nil {
		return nil
	}
	return m.vhosts[at].queue[uint32(stream)].consumers.live()
}

func (f *Feeds) summarize(m *Machine) {
	if f.summary != nil {
		return
	}
	s, c := m.Summary(), codec.Coder{Encoding: true}
	codeSummary(&c, s)
	f.summary = c.Buf
	f.bounded = s.Link.Confirms != entry.GateOff && slices.ContainsFunc(s.Confirms, func(c Confirm) bool {
		return c.Mode == ConfirmBounded
	})
}

// Encode encodes the last entry's effects for one of Nodes. With withBodies it also returns the
// records that the entry carries; DecodeEffects works without them.
func (f *Feeds) Encode(node uint64, withBodies bool) (effects, bodies []byte) {
	c := feedEncoder{Coder: codec.Coder{Encoding: true}, withBodies: withBodies}
	o := &f.others
	c.U64(&f.index)
	if slices.Contains(f.briefs, node) {
		c.item(itemSummary)
		c.Buf = append(c.Buf, f.summary...)
	}
	for i := range o.List {
		if e := &o.List[i]; e.Node == node || e.Kind == EffectLink {
			c.add(e)
		}
	}
	for _, x := range o.Steps {
		if x.Node == node && x.Kind != StepPublished && x.Kind != StepDelivered { // these two kinds are encoded within their effects
			effect.CodeStep(c.item(itemStep), x)
		}
	}
	for i := range o.Events {
		if o.Events[i].Node == node {
			codeEvent(c.item(itemEvent), &o.Events[i])
		}
	}
	for i := range o.Taps {
		if o.Taps[i].Node == node {
			codeTap(c.item(itemTap), &o.Taps[i])
		}
	}
	for i := range f.grown {
		if f.grown[i].node == node {
			codeStreamEnd(c.item(itemGrown), &f.grown[i].StreamEnd)
		}
	}
	return c.Buf, c.bodies
}
