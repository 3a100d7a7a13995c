package failover

import "time"

// The parties that can fail: the two sites and the witness.
const (
	lostPrimary = iota
	lostStandby
	lostWitness
)

// stuck returns the party (a site or the witness) whose loss in the state w would stop the service
// permanently, or "".
func (m *model) stuck(w world) string {
	p := 0
	if w.clusters[2].exists {
		p = 1
	}
	if !w.clusters[p+1].standby || w.restored {
		return ""
	}
	for i := range w.clusters { // the past does not matter here
		w.clusters[i].states = w.clusters[i].states.tail()
	}
	if w.records = w.records.tail(); m.revived[w] {
		return ""
	}
	m.revived[w] = true
	standby := m.site(&w, p+1)
	primary := m.site(&w, p)
	r := m.records.last(w.records)
	won := standby.owns(r)
	untouched := standby.State.Settings.Revision == 1 && primary.State.Settings.Revision == 1
	protected := r.Protected() && r.Active == primary.Cluster && standby.State.Waiver < r.Guard && untouched
	switch {
	case (won || protected) && !m.recovers(w, p, lostPrimary):
		return "nobody serves without the primary"
	case !won && !m.recovers(w, p, lostStandby):
		return "nobody serves without the standby"
	case !m.recovers(w, p, lostWitness):
		return "nobody serves without the witness"
	}
	return ""
}

// recovers reports whether a site serves again after one of primary, standby and witness is lost,
// and the other two restart and communicate.
func (m *model) recovers(w world, p, lost int) bool {
	var nodes [2]Node
	for now := modelNow; now < modelNow+20*time.Second; now += time.Second / 2 {
		sites := [2]Site{m.site(&w, p), m.site(&w, p+1)}
		for i := range sites {
			s, n := &sites[i], &nodes[i]
			s.Led, s.Proven = now, now
			n.Observe(s, now)
			if lost != lostWitness {
				n.Read(s, m.records.last(w.records), n.Known, now, now)
			}
		}
		if lost == lostWitness {
			m.exchange(&sites, &nodes, now)
			for g, h := range w.clusters[p].guards {
				w.clusters[p+1].replayed[g] = uint8(h.len() - 1)
			}
		}
		confirms := lost == lostWitness || (!sites[0].Guards[0].Holds() && !sites[0].Guards[1].Holds())
		if lost != lostPrimary && !sites[0].Stopped && confirms && nodes[0].Serves(&sites[0], now) {
			return true
		}
		for i := range sites {
			if a := m.decide(&sites[i], &nodes[i], now); i != lost && (a.Kind != Write || lost != lostWitness) {
				w = m.apply(m.apply(w, p+i, a, 0), p+i, a, 1)
			}
		}
		if !w.clusters[p+1].standby {
			return true
		}
	}
	return false
}

// exchange simulates a standby's heartbeat, the primary's response, and the standby's
// acknowledgement of it.
func (m *model) exchange(sites *[2]Site, nodes *[2]Node, now Time) {
	beat, answer := nodes[1].Note(&sites[1], now), nodes[0].Note(&sites[0], now)
	if m.privateBeats {
		beat.Record, answer.Record = Record{}, Record{}
	}
	guarded := nodes[0].HearStandby(&sites[0], beat, now)
	if nodes[1].HearPrimary(&sites[1], answer, now) && guarded {
		nodes[0].Extend(now)
	}
}
