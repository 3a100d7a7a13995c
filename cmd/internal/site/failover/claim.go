package failover

import (
	"cmp"
	"fmt"
	"strings"
)

// This file has the rules for a cluster that may not be the only active one. link/DESIGN.md has the
// reasons, under "Copies and claims".

// Cause is why a primary has to assume that another site is active.
type Cause string

// The causes of a Doubt.
const (
	Restored  Cause = "restored"  // the cluster was restored from a backup
	Recovered Cause = "recovered" // the cluster was recovered from one node of another
	Founded   Cause = "new"       // the cluster was formed empty, and the witness may name another
	Displaced Cause = "displaced" // another cluster has claimed the witness's record
	Behind    Cause = "behind"    // see State.Loss
)

// Doubt keeps a primary from serving clients, because another site may be active. The zero Doubt is
// none.
type Doubt struct {
	Cause Cause `json:"cause"`
	// Former is the cluster of which this one is a copy, and Automatic reports that automatic failover
	// was enabled there.
	Former    string `json:"former,omitempty"`
	Automatic bool   `json:"automatic,omitempty"`
}

// Sighting is the result of a node's last read of the witness's key, whichever pair the record
// belongs to.
type Sighting struct {
	Tried    bool   // a read has ended, with or without an answer
	Answered bool   // the last read had an answer
	Record   Record // the last answer; zero if the key has no record
}

// Held reports whether the cluster's stored Doubt or Loss keeps this node from serving. A copy without
// a witness serves, so that a backup can be examined on a spare host.
func (s *Site) Held() bool {
	cause := s.State.Doubt.Cause
	doubts := cause != "" && (s.HasWitness || cause == Displaced)
	return !s.Standby && (doubts || s.State.Loss != Loss{})
}

// Contested returns the Doubt that keeps this node from serving clients: the stored one, or one that
// follows from the witness's record r and has yet to be stored.
func (s *Site) Contested(r Record) Doubt {
	set := s.State.Settings
	switch {
	case s.Stopped:
	case s.Held() && s.State.Loss != Loss{}:
		return Doubt{Cause: Behind}
	case s.Held():
		return s.State.Doubt
	case s.Standby, s.State.Claims, s.Cluster == "", s.owns(r):
	case set.Pair != "" && strings.HasPrefix(r.Pair, set.Pair+"/"):
		return Doubt{Cause: Displaced}
	case s.Founding && s.HasWitness && set.Revision == 0:
		return Doubt{Cause: Founded}
	}
	return Doubt{}
}

// Review returns a primary's next step about its Doubt or its claim, given the record r that the
// witness has just returned: Save, Write or Wait. Any node may take that step. For a Write, s must
// have every State that was stored before r was read.
func Review(s *Site, n *Node, r Record) Action {
	doubt := s.Contested(r)
	idle := r.Seq > 0 && r.Active == doubt.Former && !r.Protected() // no standby of the former cluster takes over
	switch {
	case s.Standby, s.Stopped, doubt.Cause == Behind:
	case s.Misses(r):
		return save(s, func(st *State) { st.Loss = Loss{Standby: r.Standby} })
	case s.State.Claims, doubt.Cause == Recovered && doubt.Automatic && (idle || s.owns(r)):
		return claim(s, n, r)
	case doubt.Cause == "":
	case doubt != s.State.Doubt:
		return save(s, func(st *State) { st.Doubt = doubt })
	case doubt.Automatic, doubt.Cause == Displaced: // a missing record does not show that the other site has stopped
	case r.Seq == 0, doubt.Cause == Recovered && idle:
		return save(s, func(st *State) { st.Doubt = Doubt{} })
	}
	return Action{}
}

// claim returns the next step of replacing the witness's record r by one that names this cluster.
// The new record's Pair extends that of r, by which the former pair's sites know of the claim.
func claim(s *Site, n *Node, r Record) Action {
	suffix := pairSuffix(s.Cluster, s.State.Settings)
	if !strings.HasSuffix(r.Pair, suffix) {
		pair := strings.TrimSuffix(cmp.Or(r.Pair, s.State.Settings.Pair), suffix) + suffix
		return Action{Kind: Write, Record: Restart(s, n, r, pair)}
	}
	return save(s, func(st *State) {
		st.Doubt = Doubt{}
		st.Claims = false
		st.Seen = r
		st.Settings.Pair = r.Pair
		st.Settings.Revision++
	})
}

// pairSuffix returns the text that a cluster's claim appends to Record.Pair. It differs for each
// claim, so that the cluster recognises a write whose answer was lost.
func pairSuffix(cluster string, set Settings) string {
	return fmt.Sprintf("/%.8s-%d", cluster, set.Revision)
}

// Claim changes st so that the cluster serves at once, and replaces the witness's record as soon as
// the witness answers. Until the other site reads that record, both sites may confirm publishes.
// The caller has raised the revision of st.Settings.
func (s *Site) Claim(st *State) {
	s.Force(st)
	st.Settings.Enabled = st.Settings.Enabled || st.Doubt.Automatic
	st.Settings.Pair += pairSuffix(s.Cluster, st.Settings)
	st.Seen = Record{}
	st.Doubt = Doubt{}
	st.GiveUpLoss()
	st.Claims = true
}

// Unaware returns why a standby whose own settings have automatic failover off cannot rely on them,
// or "". seen is the result of a read of the witness that has just ended.
func Unaware(s *Site, n *Node, seen Sighting) string {
	set, r := s.State.Settings, seen.Record
	switch {
	case n.Offered.Enabled && n.Offered.Revision > set.Revision:
		return "the primary has just enabled it"
	case !seen.Answered && set.Revision == 0:
		return "the witness does not answer, and the primary has never sent its settings"
	case seen.Answered && r.Seq > 0 && (r.Pair != n.Known.Pair || r.Seq > n.Known.Seq):
		return "the witness has a record that is new to this standby, with cluster " + r.Active + " as the active site"
	}
	return ""
}
