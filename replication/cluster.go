package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/transport"
)

const (
	balanceTicks = 300 // ticks between checks of whether this node leads too many groups
	// askAgain is the pause before a membership request is retried, for example while the group has no
	// leader.
	askAgain  = 50 * time.Millisecond
	answerMax = 10 * time.Second
)

// AddMember adds a node as a learner, in every group. Repeating it does nothing. It fails for an id
// that is a member at another address, and when ctx ends.
func (n *Node) AddMember(ctx context.Context, id uint64, address string) error {
	return n.changeAll(ctx, request{verb: verbAdd, node: id, address: address})
}

// PromoteMember makes a learner that has caught up a voter, in every group.
func (n *Node) PromoteMember(ctx context.Context, id uint64) error {
	return n.changeAll(ctx, request{verb: verbPromote, node: id})
}

// RemoveMember removes a voter or learner from every group. It refuses to remove the last voter.
func (n *Node) RemoveMember(ctx context.Context, id uint64) error {
	return n.changeAll(ctx, request{verb: verbRemove, node: id})
}

// Readdress records a new peer address for this node in every group. It fails unless the node is
// the only voter: elsewhere a clone of a node could take the original's place.
func (n *Node) Readdress(ctx context.Context, address string) error {
	return n.changeAll(ctx, request{verb: verbReaddress, node: n.opts.NodeID, address: address})
}

// transferElections is the number of elections after which a transfer of leadership gives up. Two
// transfers to different nodes would otherwise undo each other until they time out.
const transferElections = 4

// TransferLeader makes a voter lead a group. It gives up if other nodes keep taking the leadership.
func (n *Node) TransferLeader(ctx context.Context, group, id uint64) error {
	g := n.Group(group)
	if g == nil {
		return fmt.Errorf("there is no group %d", group)
	}
	term, elections := g.Status().Term, 0
	return n.repeat(ctx, func() (err error, retry bool) {
		err, retry = n.askOnce(ctx, g, request{verb: verbTransfer, node: id})
		if now := g.Status().Term; now != term {
			term = now
			elections++
		}
		if retry && elections > transferElections {
			return errContested, false
		}
		return err, retry
	})
}

func (n *Node) changeAll(ctx context.Context, q request) error {
	for _, g := range n.all() {
		if err := n.ask(ctx, g, q); err != nil {
			return fmt.Errorf("group %d: %w", g.id, err)
		}
	}
	return nil
}

// ask sends a membership request to the group's leader, and retries until it succeeds or is refused
// permanently.
func (n *Node) ask(ctx context.Context, g *Group, q request) error {
	return n.repeat(ctx, func() (err error, retry bool) { return n.askOnce(ctx, g, q) })
}

// repeat calls attempt until it succeeds or fails permanently, ctx ends, or the node stops.
func (n *Node) repeat(ctx context.Context, attempt func() (err error, retry bool)) error {
	for {
		err, retry := attempt()
		if err == nil || !retry {
			return err
		}
		select {
		case <-time.After(askAgain):
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-n.ctx.Done():
			return errStopped
		}
	}
}

var (
	errContested = errors.New("the group's leader keeps changing, perhaps because of another transfer: try again later")
	errStopped   = errors.New("the node is stopping")
	errNoLeader  = errors.New("the group has no leader: check that a majority of the nodes is running")
	errNoAnswer  = errors.New("the group's leader does not respond")
)

func (n *Node) askOnce(ctx context.Context, g *Group, q request) (err error, retry bool) {
	answers := make(chan response, 1)
	switch leader := g.Status().Leader; leader {
	case 0:
		return errNoLeader, true
	case n.opts.NodeID:
		g.in.put(event{kind: eventCall, call: func(g *Group) {
			g.change(q, func(err error, retry bool) { answers <- respond(0, err, retry) })
		}})
	default:
		n.mu.Lock()
		n.number++
		q.number = n.number
		n.calls[q.number] = answers
		n.mu.Unlock()
		defer func() {
			n.mu.Lock()
			delete(n.calls, q.number)
			n.mu.Unlock()
		}()
		if !n.net.Send(leader, transport.Frame{Kind: transport.Request, Group: g.id, Urgent: true, Payload: q.encode()}) {
			return errNoAnswer, true
		}
	}
	select {
	case a := <-answers:
		if a.text == "" {
			return nil, false
		}
		return errors.New(a.text), a.retry
	case <-time.After(answerMax):
		return errNoAnswer, true
	case <-ctx.Done():
		return ctx.Err(), false
	case <-n.ctx.Done():
		return errStopped, false
	}
}

func respond(number uint64, err error, retry bool) response {
	if err == nil {
		return response{number: number}
	}
	return response{number: number, retry: retry, text: err.Error()}
}

// serve carries out a peer's membership request and sends the response.
func (n *Node) serve(g *Group, from uint64, q request) {
	g.in.put(event{kind: eventCall, call: func(g *Group) {
		g.change(q, func(err error, retry bool) {
			n.net.Send(from, transport.Frame{
				Kind: transport.Response, Group: g.id, Urgent: true, Payload: respond(q.number, err, retry).encode(),
			})
		})
	}})
}

func (n *Node) answered(payload []byte) error {
	a, err := decodeResponse(payload)
	if err != nil {
		return err
	}
	n.mu.Lock()
	answers := n.calls[a.number]
	delete(n.calls, a.number)
	n.mu.Unlock()
	if answers != nil {
		answers <- a
	}
	return nil
}

// membersChanged connects to new members, and disconnects from nodes that are no longer in any
// group.
func (n *Node) membersChanged(group uint64, m membership) {
	if group == n.opts.Groups[0] {
		n.cluster.Store(&clusterMembers{m, m.ids()})
		n.tell(event{kind: eventCall, call: (*Group).rewatch})
	}
	n.reached.prune(group, m, group == n.opts.Groups[0])
	n.mu.Lock()
	old := n.conf[group]
	n.conf[group] = m
	gone := n.endIntroductionsLocked()
	for _, id := range old.ids() {
		if !n.memberLocked(id) {
			gone = append(gone, id)
		}
	}
	n.mu.Unlock()
	for _, id := range gone {
		if n.letGoAtOnce {
			n.net.RemovePeer(id)
		} else {
			n.spawn(func(context.Context) { n.letGo(id) })
		}
	}
	for _, id := range m.ids() {
		if id != n.opts.NodeID {
			n.net.SetPeer(id, m.addresses[id])
		}
	}
}

// letGo closes the connections to a removed member, once it has had time to hear of its removal.
func (n *Node) letGo(id uint64) {
	if !task.Sleep(n.ctx, time.Duration(n.opts.ElectionTicks)*n.opts.TickInterval) {
		return
	}
	n.mu.Lock()
	member := n.memberLocked(id)
	n.mu.Unlock()
	if !member {
		n.net.RemovePeer(id)
	}
}

func (n *Node) memberLocked(id uint64) bool {
	for _, m := range n.conf {
		if m.member(id) {
			return true
		}
	}
	return false
}

// fresh reports whether this node has no data in any group.
func (n *Node) fresh() bool {
	for _, id := range n.opts.Groups {
		if last, err := n.log.Group(id).LastIndex(); err != nil || last > firstIndex {
			return false
		}
	}
	return true
}

// admit decides whether to accept a peer's connection. It refuses non-members. It notes a voter
// that has lost its data, which the groups then remind.
func (n *Node) admit(h transport.Hello) error {
	select { // wait for the membership to load, or this node would accept any peer as a joining node does
	case <-n.opened:
	case <-n.ctx.Done():
		return errStopped
	}
	if err := n.checkSolo(h); err != nil {
		return err
	}
	n.mu.Lock()
	known, voter := false, false
	for _, m := range n.conf {
		known = known || len(m.ids()) > 0
		voter = voter || m.voter(h.From)
	}
	member := n.memberLocked(h.From)
	introduced := n.introduced[h.From]
	n.mu.Unlock()
	// A joining node knows no members yet, and a node that has lost its data knows only the first ones.
	outdated := !member && !h.Fresh && len(n.all()) > 0 && n.all()[0].env.formation.Load() != formationAllowed
	if !known || introduced || outdated {
		n.net.SetPeer(h.From, h.Address)
		return nil
	}
	if !member {
		n.checkStranger(h)
		return fmt.Errorf("node %d %s", h.From, notMember)
	}
	emptied := h.Fresh && voter && (n.wasRegistered(h.From) || (n.opts.Known != nil && n.opts.Known(h.From)))
	n.mu.Lock()
	defer n.mu.Unlock()
	n.emptied[h.From] = emptied
	return nil
}

func (n *Node) wasRegistered(id uint64) bool {
	for _, g := range n.all() {
		if g.seen(id) {
			return true
		}
	}
	return false
}

// HandOver transfers every group that this node leads to its most up-to-date follower. It returns
// when other nodes lead, after two election timeouts, or after half of the time of ctx.
func (n *Node) HandOver(ctx context.Context) {
	asks := map[*Group]event{}
	groups := n.replicas()
	for _, g := range groups {
		asks[g] = event{kind: eventCall, call: new(handover).try}
		g.in.put(asks[g])
	}
	limit := 2 * time.Duration(n.opts.ElectionTicks) * n.opts.TickInterval
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/2) // without a quorum, the wait would leave no time for the rest of a stop
	}
	wait, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, g := range groups {
		for s := g.Status(); (s.Leader == n.opts.NodeID || s.Leader == 0) && len(s.Voters) > 1 && s.Error == ""; s = g.Status() {
			select {
			case <-time.After(n.opts.TickInterval / 4):
				g.in.put(asks[g])
			case <-wait.Done():
				return
			}
		}
	}
}

// handover is the state of one group's part in HandOver.
type handover struct {
	target, term uint64 // of the last transfer
	// declined has the nodes that have returned the leadership. Two nodes that stop together would otherwise pass it
	// back and forth, and the group would commit little meanwhile.
	declined []uint64
}

func (h *handover) try(g *Group) {
	term := g.raw.BasicStatus().GetTerm()
	if g.lead != nil && h.target != 0 && term > h.term {
		h.declined, h.target = append(h.declined, h.target), 0
	}
	if target := g.giveWayExcept(h.declined); target != 0 {
		h.target, h.term = target, term
	}
}

// balance transfers the leadership of one group if this node leads more than its share. It chooses
// the group that its own clients have lately used least. The count includes groups without a
// replica here. Otherwise each of two nodes could count the other as less loaded, and they would
// pass leaders back and forth.
func (n *Node) balance() {
	loads := map[uint64]int{}
	mine := []*Group{}
	sent := map[*Group]int64{}
	voters, groups := map[uint64]bool{}, n.all()
	for _, g := range groups {
		s := g.Status()
		loads[s.Leader]++
		sent[g] = g.submits.landed.Swap(0)
		for _, id := range s.Voters {
			voters[id] = true
		}
		if s.Leader == n.opts.NodeID {
			mine = append(mine, g)
		}
	}
	if len(voters) < 2 || (n.opts.Placed != nil && n.opts.Placed()) || len(mine) <= (len(groups)+len(voters)-1)/len(voters) {
		return
	}
	// A new leader of a standby's system group starts the failover timeout again, which would delay a takeover.
	mine = slices.DeleteFunc(mine, func(g *Group) bool { return g.id == groups[0].id && g.Status().Standby })
	quietest := slices.MinFunc(mine, func(a, b *Group) int { return cmp.Compare(sent[a], sent[b]) })
	quietest.in.put(event{kind: eventCall, call: func(g *Group) { g.handTo(loads) }})
}

// relieveRemovedLeaders asks for the leadership of the groups whose leader was removed from the cluster, but not yet
// from the group. The nodes without a replica refuse that leader's connections, so they could not use the group.
// The leader itself may never learn of its removal.
func (n *Node) relieveRemovedLeaders() {
	removed := n.cluster.Load().members.removed
	if len(removed) == 0 || slices.Contains(removed, n.opts.NodeID) {
		return
	}
	for _, g := range n.all() {
		if s := g.Status(); slices.Contains(removed, s.Leader) && slices.Contains(s.Voters, n.opts.NodeID) {
			n.spawn(func(ctx context.Context) {
				_, _ = n.askOnce(ctx, g, request{verb: verbTransfer, node: n.opts.NodeID}) // the next round repeats it
			})
		}
	}
}

// transferTargets returns the followers that may take over the leadership: voters that answer
// heartbeats. A transfer to a dead node would block proposals for an election timeout.
func (g *Group) transferTargets() []progress {
	return slices.DeleteFunc(g.followers(), func(p progress) bool {
		return !p.voter || !g.answersHeartbeats(p.node) || g.reportsDoubt(p.node)
	})
}

// answersHeartbeats reports whether this leader has heard from a node within three heartbeats.
func (g *Group) answersHeartbeats(node uint64) bool {
	return g.env.silence(node) <= 3*heartbeatTicks*g.env.opts.TickInterval
}

// giveWay hands leadership to the transfer target whose log reaches furthest, unless there is none
// or a transfer is under way.
func (g *Group) giveWay() { g.giveWayExcept(nil) }

// giveWayExcept is giveWay without some targets. It returns the chosen node, or 0.
func (g *Group) giveWayExcept(excluded []uint64) uint64 {
	if g.lead == nil || g.raw.BasicStatus().LeadTransferee != 0 {
		return 0
	}
	best := progress{}
	for _, p := range g.transferTargets() {
		if !slices.Contains(excluded, p.node) && (best.node == 0 || p.match > best.match) {
			best = p
		}
	}
	if best.node != 0 {
		g.raw.TransferLeader(best.node)
	}
	return best.node
}

// handTo transfers the leadership to the up-to-date voter that leads the fewest groups. It does
// nothing while a follower is receiving a snapshot, because the transfer would abort the stream.
func (g *Group) handTo(loads map[uint64]int) {
	if g.lead == nil || len(g.snapshots.retained) > 0 {
		return
	}
	// Votes wait for the disks. If all are this slow, the group would have no leader until they recover.
	if g.env.mono() < time.Duration(g.env.diskWatchdog.slowUntil.Load()) {
		return
	}
	best := progress{}
	for _, p := range g.transferTargets() {
		if avoided := g.env.opts.Avoided; avoided != nil && avoided(p.node) {
			continue
		}
		if p.match >= g.commit && (best.node == 0 || loads[p.node] < loads[best.node]) {
			best = p
		}
	}
	if best.node != 0 && loads[best.node]+1 < loads[g.env.self] {
		g.logger.Info("balancing leaders", "to", best.node)
		g.raw.TransferLeader(best.node)
	}
}
