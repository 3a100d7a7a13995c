package driver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// envelope is the failover data in a standby's heartbeat, or in the primary's response.
type envelope struct {
	failover.Note
	// Stamp is the time of the primary's response. The standby echoes it in its next heartbeat, which
	// extends the primary's lease.
	Stamp stamp `json:"stamp"`
	Race  race  `json:"race"`
}

type stamp struct {
	Process uint64        `json:"process,omitempty"`
	At      failover.Time `json:"at,omitempty"`
}

// takesPart reports whether this node exchanges failover messages with the other site. d.mu is
// held.
func (d *Driver) takesPart() bool { return d.site.Guards != nil && (d.witness != nil || d.site.On()) }

// encode returns this node's failover message for the other site, or nil if it exchanges none. d.mu
// is held.
func (d *Driver) encode(s stamp) []byte {
	if !d.takesPart() {
		return nil
	}
	b, _ := json.Marshal(envelope{d.node.Note(&d.site, d.now()), s, d.race})
	return b
}

// decode parses a failover message from the other site. d.mu is held.
func (d *Driver) decode(note []byte) (e envelope, ok bool) {
	return e, d.takesPart() && json.Unmarshal(note, &e) == nil && (e.Record == failover.Record{} || e.Record.Valid())
}

// Note returns the failover message that this standby node attaches to its heartbeat to an address,
// or nil.
func (d *Driver) Note(address string) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.site.Standby {
		return nil
	}
	if carried, ok := d.detour.beats[address]; ok {
		delete(d.detour.beats, address)
		return carried
	}
	return d.encode(d.echoes[address])
}

// Heard processes the failover message in a heartbeat response from the primary's node at an
// address.
func (d *Driver) Heard(address string, note []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hear(address, note) {
		d.detour.answered = d.now()
		d.detour.keep(address, note)
	}
}

// hear processes a failover message from the primary, received directly or relayed, and reports
// whether it is valid. d.mu is held.
func (d *Driver) hear(address string, note []byte) bool {
	e, ok := d.decode(note)
	if !ok || !d.site.Standby {
		return false
	}
	if d.node.HearPrimary(&d.site, e.Note, d.now()) {
		d.echoes[address] = e.Stamp
	}
	invited := e.Race.Standby == "" || e.Race.Standby == d.site.Cluster
	if invited && e.Race.Name != "" && e.Race.Name != d.race.Name && d.site.Term != 0 {
		d.race = race{Name: e.Race.Name}
	}
	return true
}

// Beat implements source.Failover.
func (d *Driver) Beat(standby string, note []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e, ok := d.decode(note)
	if !ok || e.Cluster != standby || d.site.Standby {
		return
	}
	now := d.now()
	if d.node.HearStandby(&d.site, e.Note, now) && e.Stamp.Process == d.process {
		d.node.Extend(min(e.Stamp.At, now))
	}
	if e.Race.Done && e.Race.Name == d.race.Name {
		e.Race.Standby = d.race.Standby // or else the other standbys would join, and their writes would not be counted
		d.race = e.Race
	}
}

// Answer implements source.Failover.
func (d *Driver) Answer() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.encode(stamp{d.process, d.now()})
}

// The callers of these requests between nodes set shorter deadlines than those given here,
// depending on the failover timeout.
var (
	digestMethod = peer.Method[digest, digest]{Name: "failover", Prefixed: true, Timeout: time.Hour}
	relayMethod  = peer.Method[relayMessage, relayMessage]{Name: "witness", Prefixed: true, Timeout: time.Hour}
)

var errNotOpen = errors.New("the node has not read the state of automatic failover yet")

// digest is the failover state that two nodes of a site exchange, usually a follower and the
// leader. Times are sent as ages, because the nodes' clocks are not comparable.
type digest struct {
	HasWitness bool            `json:"has_witness"`
	Known      failover.Record `json:"known"`
	Peer       failover.Note   `json:"peer"`
	PeerAge    time.Duration   `json:"peer_age"`
	HeardAge   time.Duration   `json:"heard_age"`

	PathWorks bool  `json:"path_works,omitempty"` // the node can write to the witness, and relays requests
	Carried   notes `json:"carried,omitempty"`    // notes that a follower relays between its leader and the primary

	LeaseAge time.Duration `json:"lease_age"` // used only in a response

	// The remaining fields are used only when they come from the leader.

	ContactAge time.Duration  `json:"contact_age"`
	Fault      failover.Fault `json:"fault"`
	Error      string         `json:"error,omitempty"`
	Detour     bool           `json:"detour,omitempty"` // the leader asks its followers to relay its notes
}

// digest returns the failover state that this node shares with other nodes of its site. d.mu is
// held.
func (d *Driver) digest(carried notes) digest {
	n, now := &d.node, d.now()
	age := func(t failover.Time) time.Duration {
		if t == 0 {
			return -1
		}
		return now - t
	}
	known := n.Known
	if n.Fault == failover.Foreign { // the followers must learn of a claim as soon as the leader
		known = d.sighting.Record
	}
	return digest{
		HasWitness: d.witness != nil, Known: known, Peer: n.Peer, PeerAge: age(n.PeerAt), HeardAge: age(n.Heard),
		LeaseAge: age(n.Lease), ContactAge: age(n.Contact), Fault: n.Fault, Error: d.witnessErr,
		PathWorks: d.path.works(), Carried: carried, Detour: d.site.Standby && now-d.detour.answered > detourAfter,
	}
}

// before converts an age that another node has reported to a local time. A negative age means
// never, and returns 0.
func before(at failover.Time, age time.Duration) failover.Time {
	if age < 0 {
		return 0
	}
	return max(at-age, 0)
}

// merge updates this node's failover state from that of another node, whose ages count back from
// at. d.mu is held.
func (d *Driver) merge(g *digest, at failover.Time) {
	s, n := &d.site, &d.node
	n.Learn(s, g.Known, d.now())
	if heard := before(at, g.PeerAge); !s.Standby && heard > n.PeerAt {
		n.HearStandby(s, g.Peer, heard)
	}
	if g.Peer.Cluster == n.Peer.Cluster {
		n.Heard = max(n.Heard, before(at, g.HeardAge))
	}
}

// share exchanges failover state with the site's leader.
func (d *Driver) share(ctx context.Context, s *failover.Site) {
	answers := d.takeAnswers()
	leader := d.o.Groups.Status(groups.System).Leader
	if leader == 0 || leader == d.o.Groups.Self() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.State.Settings.Timeout()/2)
	defer cancel()
	if g, asked, ok := d.exchange(ctx, leader, answers); ok {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.node.Contact = max(d.node.Contact, before(asked, g.ContactAge))
		d.node.Fault = g.Fault
		d.witnessErr = g.Error
		if g.Fault == failover.Foreign && g.Known.Seq > 0 && g.Known.Pair != s.State.Settings.Pair {
			d.sighting.Record = g.Known
		}
		d.path.needed = !g.PathWorks
		d.detour.wanted = g.Detour
		if len(g.Carried) > 0 {
			d.detour.beats = g.Carried
		}
	}
}

// lenders is how many other nodes are asked at a time for a newer lease (permission to serve).
const lenders = 3

// borrow asks other nodes for a newer lease (permission to serve) when this node's is getting old.
// The standby's heartbeats, which renew it, may not reach this node, as is usual for a proxy. The
// leader may be down, or get none either.
func (d *Driver) borrow(ctx context.Context, s *failover.Site) {
	timeout := s.State.Settings.Timeout()
	if _, n := d.snapshot(); s.Standby || s.Stopped || !s.Guards[0].Holds() || d.now()-n.Lease < timeout/3 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout/12)
	defer cancel()
	set := d.o.Groups
	others := slices.DeleteFunc(set.Members(), func(id uint64) bool { return id == set.Self() })
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	d.mu.Lock()
	slices.SortStableFunc(others, func(a, b uint64) int { return cmp.Compare(d.lent[b], d.lent[a]) })
	d.mu.Unlock()
	task.Each(d.o.Logger, panics.Link, others[:min(lenders, len(others))], func(_ int, id uint64) {
		g, asked, ok := d.exchange(ctx, id, nil)
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.lent, id)
		if ok && g.LeaseAge >= 0 && g.LeaseAge < timeout/3 {
			d.lent[id] = before(asked, g.LeaseAge)
		}
	})
}

// exchange exchanges failover state with a node, and adopts its lease (permission to serve). Ages
// count from the time of the request, so an adopted lease never ends later than the other node's.
func (d *Driver) exchange(ctx context.Context, node uint64, carried notes) (g digest, asked failover.Time, ok bool) {
	d.mu.Lock()
	question := d.digest(carried)
	asked = d.now()
	d.mu.Unlock()
	g, err := digestMethod.Call(ctx, d.o.Groups.Peers(), node, question)
	if err != nil {
		return g, asked, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.merge(&g, asked)
	d.node.Extend(before(asked, g.LeaseAge))
	return g, asked, true
}

// answerDigest merges the failover state that another node has sent, and returns that of this node.
func (d *Driver) answerDigest(from uint64, g digest) (digest, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.site.Guards == nil {
		return digest{}, errNotOpen
	}
	d.merge(&g, d.now())
	if g.HasWitness {
		d.members[from] = d.now()
	}
	delete(d.offered, from)
	if g.PathWorks {
		d.offered[from] = d.now()
	}
	return d.digest(d.hearCarried(g.Carried)), nil
}
