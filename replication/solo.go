package replication

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/transport"
)

// The only voter of a group needs nobody's vote. So no election notices that its directory is a copy
// from before the group grew. It compares its log with the peers' handshakes instead: see DESIGN.md.

// soloTimeouts is the number of election timeouts for which the system group's only voter waits for
// handshakes at its start.
const soloTimeouts = 2

// aloneFile, in the log's directory, exists once the node has restarted as the system group's only voter. Its log
// may be a fork from then on, which must not be continued or replaced as if it were only older.
const aloneFile = "alone"

// soloStage says how a node treats a peer that is ahead of it in the system group.
type soloStage int

const (
	soloOff     soloStage = iota // the group has other voters, so that is normal
	soloWaiting                  // the node has not elected itself, and can still catch up
	soloElected                  // the node's history has forked
)

// solo is the evidence from the peers' handshakes. Safe from any goroutine.
type solo struct {
	ranAlone atomic.Bool // aloneFile exists
	checked  atomic.Bool // the system group has had the chance to notice an older copy

	mu    sync.Mutex
	stage soloStage
	end   uint64          // the last index of the system group's log at the start
	ahead map[uint64]bool // by peer: it has committed entries that this node cannot have sent

	unheard unheard
}

func (s *solo) begin(end uint64, u unheard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stage = soloWaiting
	s.end = end
	s.ahead = map[uint64]bool{}
	s.unheard = u
}

// stop ends the comparisons.
func (s *solo) stop() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stage = soloOff
	clear(s.ahead)
	if len(s.unheard.limits) == 0 {
		return nil
	}
	clear(s.unheard.limits)
	return s.unheard.save()
}

// lead records the learners that are still unheard in a term that this node leads.
func (s *solo) lead(term uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unheard.limits) == 0 {
		return nil
	}
	s.unheard.term = term
	return s.unheard.save()
}

// greet records a peer's handshake. It returns soloOff unless the peer is ahead.
func (s *solo) greet(peer, committed uint64) (soloStage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, greeted := s.ahead[peer]; s.stage == soloWaiting || (s.stage == soloElected && !greeted) {
		s.ahead[peer] = committed > cmp.Or(s.unheard.limits[peer], s.end)
	}
	if s.ahead[peer] {
		return s.stage, nil
	}
	return soloOff, s.unheard.forget(peer)
}

// elect ends the wait if it has timed out or all of peers have greeted, unless a peer is ahead.
func (s *solo) elect(peers []uint64, timedOut bool) (elected bool, ahead []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	greeted := slices.Sorted(maps.Keys(s.ahead))
	silent := slices.DeleteFunc(slices.Clone(peers), func(id uint64) bool { return slices.Contains(greeted, id) })
	ahead = slices.DeleteFunc(greeted, func(id uint64) bool { return !s.ahead[id] })
	if len(ahead) == 0 && (timedOut || (len(peers) > 0 && len(silent) == 0)) {
		s.stage = soloElected
		for _, id := range silent {
			s.unheard.limits[id] = cmp.Or(s.unheard.limits[id], s.end)
		}
	}
	return s.stage == soloElected, ahead
}

// committed returns the system group's commit index, for a handshake.
func (n *Node) committed() uint64 {
	select {
	case <-n.opened:
		return n.all()[0].Status().Commit
	case <-n.ctx.Done():
		return 0
	}
}

// checkSolo compares a handshake with this node's log, before any frame passes between the two nodes.
func (n *Node) checkSolo(h transport.Hello) error {
	if h.Cluster == "" || h.Cluster != n.opts.ClusterID() {
		h.Committed = 0
	}
	stage, err := n.solo.greet(h.From, h.Committed)
	if err != nil {
		n.warn("cannot record the return of a learner", err)
		return transport.ErrUndecided
	}
	switch stage {
	case soloWaiting:
		if n.solo.ranAlone.Load() && n.faults.own().Kind == 0 {
			return transport.ErrUndecided // until the log is replayed: see passesSoloCheck
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if !n.memberLocked(h.From) && n.conf[n.opts.Groups[0]].onlyVoter(n.opts.NodeID) {
			n.introduced[h.From] = true
		}
	case soloElected:
		n.exclude(forkOf(n.opts.NodeID, h.From))
	}
	running := func(g *Group) bool { return g.Status().Error == "" }
	if n.faults.own().Kind != 0 && slices.ContainsFunc(n.all(), running) {
		return transport.ErrUndecided
	}
	return nil
}

// checkStranger excludes this node if it leads alone, and has never heard of a caller that has data of
// its cluster. That finds a fork whose log has outgrown the cluster's.
func (n *Node) checkStranger(h transport.Hello) {
	if h.Fresh || h.Cluster == "" || h.Cluster != n.opts.ClusterID() {
		return
	}
	n.all()[0].in.put(event{kind: eventCall, call: func(g *Group) {
		current := g.lead != nil && g.last.term == g.term // the membership is not being replayed
		if current && g.soleVoter() && !g.members.member(h.From) && !slices.Contains(g.members.removed, h.From) {
			n.exclude(forkOf(g.env.self, h.From))
		}
	}})
}

// forkOf returns the fault of a node that has elected itself, although a peer has a later history.
func forkOf(node, peer uint64) Fault {
	detail := fmt.Sprintf("it is older than that of node %d, and has run alone; keep it if clients have published to it since", peer)
	return Fault{FaultOutdated, node, detail}
}

// beginSolo keeps a starting replica from electing itself until reviewSolo allows that.
func (g *Group) beginSolo() {
	if g.system() && (g.blank || g.env.opts.Offline) {
		g.env.solo.checked.Store(true)
	} else if g.system() {
		g.env.solo.begin(g.logEnd().index, loadUnheard(g.env.opts.FS, g.env.opts.Dir, g.term))
		_, err := g.env.opts.FS.Stat(g.alonePath())
		g.env.solo.ranAlone.Store(!errors.Is(err, fs.ErrNotExist))
	}
	g.unchecked = !g.env.solo.checked.Load()
}

// campaignAlone elects the only voter at once.
func (g *Group) campaignAlone() {
	if g.soleVoter() {
		g.campaign()
	}
}

// reviewSolo ends the wait that beginSolo has begun. The groups share a volume, so the system group
// decides for all.
func (g *Group) reviewSolo() {
	if g.rebuilding {
		return
	}
	s := g.env.solo
	if g.unchecked && g.last.index >= g.commit && g.passesSoloCheck() {
		g.unchecked = false
		g.campaignAlone()
	}
	if !g.system() || g.unchecked || g.amnesia != nil || s.checked.Load() {
		return
	}
	if g.soleVoter() || (g.leader != 0 && g.last.term == g.term) {
		s.checked.Store(true)
		g.env.tell(event{kind: eventCall, call: func(*Group) {}}) // each turn has a review
	}
}

func (g *Group) passesSoloCheck() bool {
	s := g.env.solo
	if !g.system() {
		return !g.soleVoter() || s.checked.Load()
	}
	if !g.soleVoter() {
		g.endSolo()
		return true
	}
	if g.amnesia != nil && g.amnesia.floor != nil {
		return false
	}
	peers := slices.DeleteFunc(g.members.ids(), func(id uint64) bool { return id == g.env.self })
	expectsNobody := len(peers) == 0 && !g.env.opts.MayHaveGrown
	elected, ahead := s.elect(peers, expectsNobody || g.ticks >= uint64(soloTimeouts*g.env.opts.ElectionTicks))
	if len(ahead) > 0 && s.ranAlone.Load() {
		g.env.exclude(forkOf(g.env.self, ahead[0]))
		return false
	}
	if elected && !g.hasOnlySeed() {
		g.markAlone(true)
	}
	for _, id := range ahead {
		if g.amnesia == nil && g.logEnd().index == s.end {
			g.noticeLoss(fmt.Sprintf("the log ends at entry %d, but node %d has committed more", s.end, id))
		}
		if g.amnesia != nil {
			g.amnesia.contacts[id] = true
		}
	}
	return elected
}

// endSolo is called when the system group has other voters.
func (g *Group) endSolo() {
	g.warnOfSoloRecord(g.env.solo.stop())
	g.markAlone(false)
}

// hasOnlySeed reports whether the group is being founded from an initial snapshot.
func (g *Group) hasOnlySeed() bool {
	first, _ := g.log.FirstIndex()
	return g.env.opts.Seeded && !g.env.opts.MayHaveGrown && first > g.logEnd().index
}

func (g *Group) alonePath() string { return g.env.opts.FS.PathJoin(g.env.opts.Dir, aloneFile) }

// markAlone creates or removes aloneFile. A failure must not keep a node with a full disk from starting.
func (g *Group) markAlone(alone bool) {
	var err error
	switch was := g.env.solo.ranAlone.Swap(alone); {
	case alone && !was:
		err = durable.Replace(g.env.opts.FS, g.alonePath(), nil)
	case was && !alone:
		err = durable.Remove(g.env.opts.FS, g.alonePath())
	}
	g.warnOfSoloRecord(err)
}

// noteSoloTerm is called before a new term reaches the disk.
func (g *Group) noteSoloTerm(term uint64) {
	if g.system() && term > g.term {
		g.warnOfSoloRecord(g.env.solo.lead(term))
	}
}

func (g *Group) warnOfSoloRecord(err error) {
	if err != nil {
		g.logger.Warn("cannot record whether this node runs alone", "error", err)
	}
}

// mayContinueAlone reports whether an only voter with amnesia knows that its group has no other voters
// today. Otherwise it records the nodes for which it waits.
func (g *Group) mayContinueAlone(view testimony) bool {
	a := g.amnesia
	if g.lead != nil || a.unused || g.env.opts.Offline {
		return true
	}
	if g.unchecked || (view.hasReplica() && !view.members.onlyVoter(g.env.self)) {
		return false
	}
	missing := slices.DeleteFunc(slices.Clone(g.env.cluster.Load().ids), func(id uint64) bool {
		return a.answers[id].replayed || slices.Contains(g.members.removed, id)
	})
	a.waiting = fmt.Sprintf("the nodes %v have not answered", missing)
	return len(missing) == 0
}
