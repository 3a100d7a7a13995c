package failover

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
)

// Time is a reading of one node's monotonic clock. Zero means never. Readings of different nodes
// are never compared.
type Time = time.Duration

// Record is the value that the witness stores.
type Record struct {
	Pair string `json:"pair"`
	// Seq rises by one with every write, so that the bytes always differ. Some witness stores would
	// otherwise not change the key's version.
	Seq        uint64 `json:"seq"`
	Generation uint64 `json:"generation"`
	Active     string `json:"active"`            // UUID of the cluster that may serve
	Standby    string `json:"standby,omitempty"` // UUID of the cluster that may take over
	// Guard is a counter that only rises within a generation. While it is odd, the primary's confirms
	// wait for Standby, which may take over.
	Guard uint64 `json:"guard"`
	Hosts string `json:"hosts,omitempty"` // the active cluster's client addresses, with commas
}

// Protected reports whether the record allows a failover.
func (r Record) Protected() bool { return r.Guard%2 == 1 }

// Valid reports whether r is a witness record that this package could have written.
func (r Record) Valid() bool {
	const huge = 1 << 62 // so that no counter overflows
	return r.Pair != "" && r.Active != "" && r.Seq > 0 && max(r.Seq, r.Guard, r.Generation) < huge && r.Protected() == (r.Standby != "")
}

// renews reports whether r differs from o only in its sequence number.
func (r Record) renews(o Record) bool {
	o.Seq = r.Seq
	return r == o
}

// Settings are the operator's choices. The primary owns them, and the standby keeps a copy.
type Settings struct {
	Revision uint64 `json:"revision"`
	Pair     string `json:"pair,omitempty"`
	Enabled  bool   `json:"enabled,omitempty"`
	// After is how long the primary must be unreachable before the standby takes over.
	After       time.Duration `json:"after_ns,omitempty"`
	Paused      bool          `json:"paused,omitempty"`
	PausedUntil int64         `json:"paused_until,omitempty"` // Unix ms; 0 is until resumed
}

const (
	// DefaultAfter is the default of Settings.After, and its minimum.
	DefaultAfter = 3 * time.Second
	// quorumGrace, plus After, is how long a group may lack a quorum before its site counts as lost.
	quorumGrace = 4 * time.Second
	// waiveAfter is how long the primary must be without the witness before the standby promises not
	// to take over.
	waiveAfter = 30 * time.Second

	// The standby must keep up for settleFirst before it may take over. Once confirms have stopped
	// waiting for it, it must keep up for settleAgain. That time doubles with each such incident,
	// until there has been none for exposureMemory.
	settleFirst    = time.Second
	settleAgain    = 10 * time.Second
	settleLongest  = 5 * time.Minute
	exposureMemory = 10 * time.Minute
)

// Timeout returns After, or its default.
func (s Settings) Timeout() time.Duration { return max(s.After, DefaultAfter) }

// fresh is the age up to which news of the other site counts as current.
func (s Settings) fresh() time.Duration { return s.Timeout() / 3 }

// CutOffAfter is the time without a frame after which a voter counts as absent for Site.CutOff.
func (s Settings) CutOffAfter() time.Duration { return s.Timeout() / 2 }

// lease is how long the primary serves after the standby or the witness last acknowledged it.
func (s Settings) lease() time.Duration { return 2 * s.fresh() }

// grace is how long clients stay connected after the primary's lease (permission to serve) has
// expired.
func (s Settings) grace() time.Duration { return s.fresh() * 3 / 4 }

// WitnessTime is how long a read and a write of the witness may take together. A renewal begins when
// the lease is no longer fresh, and must end before the clients are closed. The rest of that time
// is left for delays in the node.
func (s Settings) WitnessTime() time.Duration { return s.lease() - s.fresh() + s.grace()*2/3 }

// DefaultOnLoss is how long confirms wait for a lost standby in a vhost without a link-on-loss
// policy.
func (s Settings) DefaultOnLoss() time.Duration { return s.Timeout() + time.Second }

// State is a cluster's durable failover state. It is stored in the system group and changes only by
// compare-and-swap, so a deposed leader cannot overwrite a newer one.
type State struct {
	Revision uint64   `json:"-"`
	Settings Settings `json:"settings"`
	// Seen is the newest witness record known to the cluster, ignoring writes that changed only Seq.
	Seen Record `json:"seen"`
	// Bid is the Seq of the witness record that this standby may be overwriting in order to take over,
	// or 0.
	Bid uint64 `json:"bid,omitempty"`
	// Won records that this cluster has replaced the witness's record to take over.
	Won bool `json:"won,omitempty"`
	// Waiver records this standby's promise never to take over while Record.Guard is at most this
	// value.
	Waiver uint64 `json:"waiver,omitempty"`
	// Waived records, on a primary, its standby's promise never to take over while Record.Guard is at
	// most this value.
	Waived uint64 `json:"waived,omitempty"`
	// Doubt is set while this cluster has to assume that another site is active.
	Doubt Doubt `json:"doubt,omitzero"`
	// Loss keeps a primary from serving until an operator chooses a copy. GivenUp lists the standbys
	// against which that choice was made, with spaces.
	Loss    Loss   `json:"loss,omitzero"`
	GivenUp string `json:"given_up,omitempty"`
	// Claims is set from an operator's forced claim until the witness's record names this cluster.
	Claims bool `json:"claims,omitempty"`
	// Dismissed is the former primary that an operator has removed, and that need not be fenced.
	Dismissed string `json:"dismissed,omitempty"`
	// Announced records that Site.Successor, and so each later one, has replayed the settings that enable failover.
	Announced bool `json:"announced,omitempty"`
}

// Site is a cluster's state as one of its nodes sees it, the input to failover decisions. Any part
// of it may be out of date.
type Site struct {
	Cluster    string
	Standby    bool   // the system group replays Source
	Source     string // UUID of the present or former primary
	Generation uint64 // a standby has its primary's generation
	// Guards has each group's guard, the counter that is odd while confirms wait for the standby. The
	// system group's is first. A standby has the values that it has replayed.
	Guards []entry.Guard
	State  State
	Hosts  string

	// Restricted means that an operator has chosen the sites that may take over. Chosen has those that are standbys.
	Restricted bool
	Chosen     []string
	// Successor is the standby that this primary's list of sites allows, or is about to allow, to be promoted without force.
	Successor string

	HasWitness bool // this node has a witness setting
	Founding   bool // this node has formed a new primary, and has never found the witness without a record

	Stopped  bool // the system group is fenced, possibly for a switchover that is cancelled later
	Fenced   bool // every group is fenced permanently
	Diverged bool // the state of a standby's group differs from its primary's
	Damaged  bool // a group of a standby has no complete copy
	Alarmed  bool // a standby has an alarm that its primary did not have
	Stalled  bool // a standby's disks hang
	CutOff   bool // a primary's group with three or more voters has no quorum of present ones
	Complete bool // every group has a reachable quorum, even if the joining nodes had votes

	Term   uint64 // the system group's term while this node leads it, else 0
	Led    Time   // when a quorum last confirmed that this node leads in Term
	Proven Time   // when every group last had a quorum

	Lag    time.Duration // how far the standby of Node.Peer is behind this primary
	Stuck  time.Duration // for how long that standby has lacked entries of a group, and made no progress
	Stored Time          // when that standby last stored an entry, or received a part of a backlog
	OnLoss time.Duration // the shortest link-on-loss time
	Wall   int64         // the wall clock in Unix ms; used only to end a pause
}

// top returns the highest of the groups' guard counters, which are odd while confirms wait for the
// standby.
func (s *Site) top() (top entry.Guard) {
	for _, g := range s.Guards {
		if g.Over(top) {
			top = g
		}
	}
	return top
}

// common returns the guard counter (see Record.Guard) that all groups share, or the zero Guard if
// they differ.
func (s *Site) common() entry.Guard {
	for _, g := range s.Guards[1:] {
		if g != s.Guards[0] {
			return entry.Guard{}
		}
	}
	return s.Guards[0]
}

// guardedBy reports whether every group has applied the given guard, the entry that makes confirms
// wait for the standby. It ignores data groups without any guard: if the witness allows a failover,
// those were added later, and confirm nothing before the standby has theirs.
func (s *Site) guardedBy(guard entry.Guard) bool {
	return s.Guards[0] == guard && !slices.ContainsFunc(s.Guards, func(g entry.Guard) bool { return g != guard && g != entry.Guard{} })
}

// On reports whether failover is enabled, or is not completely disabled yet.
func (s *Site) On() bool {
	for _, g := range s.Guards {
		if g.On() {
			return true
		}
	}
	return s.State.Settings.Enabled
}

// Retracts reports whether failover was turned off without the witness, whose record r may still
// let the standby take over. After `disable --force` the standby has not promised to refrain from
// that.
func (s *Site) Retracts(r Record) bool {
	return !s.Standby && !s.On() && s.owns(r) && r.Generation == s.Generation && r.Guard < s.top().Number
}

// eligible reports whether a standby may become the one that takes over.
func (s *Site) eligible(standby string) bool {
	return !s.Restricted || slices.Contains(s.Chosen, standby)
}

// Bypasses reports whether a standby other than the given one may take failover for off. An operator could promote
// that one without force while the given one takes over, and both would confirm messages.
func (s *Site) Bypasses(standby string) bool {
	return !s.State.Announced && s.Successor != "" && s.Successor != standby
}

// owns reports whether a witness record names this cluster as the active one.
func (s *Site) owns(r Record) bool { return r.Seq > 0 && r.Active == s.Cluster }

// sound reports whether every group has had a quorum recently enough for the site to count as up.
func (s *Site) sound(now Time) bool {
	set := s.State.Settings
	if s.CutOff { // the grace is for elections, and none can succeed
		return within(s.Proven, set.CutOffAfter(), now)
	}
	return within(s.Proven, quorumGrace+set.Timeout(), now)
}

// within reports whether t has occurred, and less than d ago.
func within(t Time, d time.Duration, now Time) bool { return t != 0 && now-t < d }
