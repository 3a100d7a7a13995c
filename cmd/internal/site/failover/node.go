package failover

import (
	"cmp"
	"time"
)

// Fault is the reason why the witness cannot be used.
type Fault uint8

// The reasons why the witness may be unusable.
const (
	NoFault     Fault = iota
	Unreachable       // no answer, a refusal, or an answer that is not a record
	Rewound           // the record is missing, or older than one seen before
	Foreign           // the record belongs to another pair
)

// Note is the failover state that a node sends to the other site with each heartbeat.
type Note struct {
	Cluster  string   `json:"cluster"`
	Leads    bool     `json:"leads,omitempty"`
	Record   Record   `json:"record"`
	Settings Settings `json:"settings"`
	// Sound reports that the site has a quorum in every group.
	Sound bool `json:"sound,omitempty"`

	// The remaining fields are valid only if the sender is its site's leader (Leads).

	Witness  bool   `json:"witness,omitempty"`  // the witness answers
	Stranded bool   `json:"stranded,omitempty"` // the witness has not answered for waiveAfter
	Complete bool   `json:"complete,omitempty"` // see Site
	Damaged  bool   `json:"damaged,omitempty"`  // see Site
	Stalled  bool   `json:"stalled,omitempty"`  // see Site
	Hosts    string `json:"hosts,omitempty"`
	// Replayed is the primary's guard counter (see Record.Guard) as the standby has replayed it, or 0
	// if its groups differ.
	Replayed uint64 `json:"replayed,omitempty"`
	Bid      uint64 `json:"bid,omitempty"`
	Waiver   uint64 `json:"waiver,omitempty"`
}

// Node is one node's in-memory failover state. It is lost in a restart, and the zero Node is always
// safe. Its methods do no I/O and read no clock.
type Node struct {
	Known   Record // the newest record, from any source
	Changed Time   // when Known was learned
	Contact Time   // when the newest usable answer of the witness was requested
	Fault   Fault  // the result of the newest request to the witness

	Term  uint64
	Leads Time // since when this node leads the system group

	Peer     Note     // the newest note of the other site's leader
	PeerAt   Time     // when Peer arrived
	Heard    Time     // when any node of the other site was last heard
	Offered  Settings // the newest settings that the primary has sent
	Lease    Time     // when the primary's lease began
	Granted  Time     // when this standby node last extended the primary's lease
	Steady   Time     // since when the standby has met the conditions for enabling failover
	Held     bool     // the system group's guard was odd at the last observation
	Exposed  Time     // when confirms last stopped waiting for the standby (an exposure)
	Exposure int      // the number of recent exposures
}

// Observe updates the node's failover timers from the cluster's current state. Call it before
// Decide.
func (n *Node) Observe(s *Site, now Time) {
	if n.Known.Seq > 0 && n.Known.Pair != s.State.Settings.Pair { // a claim has begun a new series of records
		n.Known = Record{}
		n.Fault = NoFault
		n.Contact = 0
	}
	n.Learn(s, s.State.Seen, now)
	if s.Term != n.Term {
		n.Term = s.Term
		n.Leads = 0
		if s.Term != 0 {
			n.Leads = now
		}
	}
	if s.Standby {
		return
	}
	if n.Peer.Cluster != "" && n.Peer.Cluster == s.Source { // the former primary is not a standby
		n.Peer = Note{}
		n.PeerAt = 0
	}
	if !within(n.Exposed, exposureMemory, now) {
		n.Exposure = 0
	}
	guard := s.Guards[0]
	if n.Held && !guard.Holds() && !guard.Off {
		n.Exposed = now
		n.Exposure++
	}
	n.Held = guard.Holds()
	if n.unfit(s, now) != "" {
		n.Steady = 0
	} else if n.Steady == 0 {
		n.Steady = now
	}
}

// unfit returns why the primary cannot yet allow its standby to take over, or "".
func (n *Node) unfit(s *Site, now Time) string {
	set := s.State.Settings
	switch {
	case !s.eligible(n.Peer.Cluster):
		return "no standby of the sites that the replication mode names is reachable"
	case !within(n.PeerAt, set.lease(), now):
		return "no standby is reachable"
	case !n.Peer.Witness:
		return "the standby cannot use the witness"
	case !n.Peer.Complete:
		return "too many nodes of the standby are down or not voters yet"
	case s.Bypasses(n.Peer.Cluster):
		return "the standby that is next in line, cluster " + s.Successor +
			", has not learnt of automatic failover, and could be promoted too"
	case n.Peer.Settings.Revision != set.Revision || s.Lag > set.fresh():
		return "the standby is catching up"
	}
	return ""
}

// settle returns how long the standby must stay healthy before the primary allows it to take over.
func (n *Node) settle() time.Duration {
	if n.Exposure == 0 {
		return settleFirst
	}
	return min(settleAgain<<min(n.Exposure-1, 8), settleLongest)
}

// Learn remembers a witness record, whoever has reported it. It ignores one that is older than the
// known one, or belongs to another pair of clusters.
func (n *Node) Learn(s *Site, r Record, now Time) {
	if r.Pair != s.State.Settings.Pair {
		return
	}
	if r.Seq > n.Known.Seq || r.Pair != n.Known.Pair {
		n.Known = r
		n.Changed = now
	}
}

// Read records the result r of a read from the witness. The read began at the time asked, when
// floor was the newest known record. A missing record is the zero Record.
func (n *Node) Read(s *Site, r, floor Record, asked, now Time) {
	switch {
	case r.Seq > 0 && r.Pair != s.State.Settings.Pair:
		n.Fault = Foreign
	case r.Seq == 0, r.Seq < floor.Seq, r.Seq == floor.Seq && r != floor:
		n.Fault = Rewound
	default:
		n.Fault = NoFault
		n.Contact = max(n.Contact, asked)
		n.Learn(s, r, now)
	}
}

// ReadOnly records the result of a read from a witness that refuses this site's writes, and so is
// treated as unreachable.
func (n *Node) ReadOnly(s *Site, r, floor Record, now Time) {
	n.Read(s, r, floor, 0, now)
	n.Fault = cmp.Or(n.Fault, Unreachable)
}

// Wrote records that the witness has acknowledged a write that began at the time asked. The write
// extends the primary's lease, because the standby restarts its failover timeout when it sees the
// record change.
func (n *Node) Wrote(s *Site, r Record, asked, now Time) {
	n.Read(s, r, Record{}, asked, now)
	if !s.Standby {
		n.Extend(asked)
	}
}

// Extend restarts the primary's lease (permission to serve) at the given time, unless the current
// one began later.
func (n *Node) Extend(from Time) { n.Lease = max(n.Lease, from) }

// reaches reports whether the witness answers, and accepts writes.
func (n *Node) reaches(s *Site, now Time) bool {
	return n.Fault == NoFault && within(n.Contact, s.State.Settings.Timeout(), now)
}

// stranded reports whether the site has been without the witness for waiveAfter. A new leader knows
// its predecessor's last contact, but first tries to reach the witness itself.
func (n *Node) stranded(now Time) bool {
	return n.Leads != 0 && now-n.Leads >= DefaultAfter && now-cmp.Or(n.Contact, n.Leads) >= waiveAfter
}

// Note returns this node's failover message for the other site.
func (n *Node) Note(s *Site, now Time) Note {
	note := Note{Cluster: s.Cluster, Record: n.Known, Settings: s.State.Settings, Sound: s.sound(now)}
	if n.Leads != 0 {
		note.Leads = true
		note.Witness = n.reaches(s, now)
		note.Stranded = n.stranded(now)
		note.Damaged = s.Damaged
		note.Stalled = s.Stalled
		note.Complete = s.Complete && !s.Diverged
		note.Hosts = s.Hosts
		note.Replayed = s.common().Number
		note.Bid = s.State.Bid
		note.Waiver = s.State.Waiver
	}
	return note
}

// HearStandby processes a standby's failover message on a primary node. It reports whether the
// sender's acknowledgements extend the primary's lease. They do for the standby that confirms wait
// for, or else for the candidate for that role, because the lease must be running before confirms
// begin to wait.
func (n *Node) HearStandby(s *Site, note Note, at Time) (counts bool) {
	n.Learn(s, note.Record, at)
	top := s.top()
	guarded := note.Cluster == top.Standby
	if top.Holds() && !guarded {
		return false
	}
	if !top.Holds() && !s.eligible(note.Cluster) {
		return false
	}
	if note.Cluster != n.Peer.Cluster {
		if !guarded && n.Steady != 0 { // of several standbys, stay with one that is fit
			return false
		}
		n.Peer = Note{Cluster: note.Cluster}
		n.PeerAt = 0
		n.Steady = 0
	}
	n.hear(note, at)
	return true
}

// HearPrimary processes the primary's failover message on a standby node, and reports whether to
// acknowledge it, which extends the primary's lease. Only a leader that a quorum has recently
// confirmed acknowledges, so its successor knows when the last lease ends.
func (n *Node) HearPrimary(s *Site, note Note, now Time) (grant bool) {
	if note.Cluster != s.Source {
		return false
	}
	if note.Settings.Revision > n.Offered.Revision {
		n.Offered = note.Settings
	}
	n.Learn(s, note.Record, now)
	n.hear(note, now)
	grant = note.Sound && n.Leads != 0 && within(s.Led, s.State.Settings.fresh(), now) &&
		!s.owns(n.Known) && !s.owns(s.State.Seen)
	if grant {
		n.Granted = now
	}
	return grant
}

func (n *Node) hear(note Note, at Time) {
	n.Heard = max(n.Heard, at)
	if note.Leads && at >= n.PeerAt {
		n.Peer = note
		n.PeerAt = at
	}
}

// Serves reports whether failover allows this node to serve clients: no standby can take over, or
// the lease is still running.
func (n *Node) Serves(s *Site, now Time) bool {
	guard, r := s.Guards[0], n.Known
	switch {
	case s.Standby, r.Generation > s.Generation:
		return false
	case !guard.Holds(), s.State.Waived >= guard.Number:
		return true
	case s.owns(r) && !r.Protected() && r.Guard > guard.Number:
		return true
	}
	return within(n.Lease, s.State.Settings.lease(), now)
}

// Keeps reports whether this node may keep its connected clients. They stay for a moment after the
// primary's lease has expired, because their confirms wait for the standby, but are closed before
// the standby can take over.
func (n *Node) Keeps(s *Site, now Time) bool { return n.Serves(s, now-s.State.Settings.grace()) }
