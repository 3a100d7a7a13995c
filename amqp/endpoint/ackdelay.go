package endpoint

import "github.com/understudy-mq/understudy/core/entry"

// ackDelay judges whether what a read burst brought may wait some milliseconds for company. Settlements have no
// answer; all that a client can miss while they wait is the credit that they return, so they wait only while that is
// less than a quarter of it: with the rest it has deliveries in hand, or there are none for it. It errs on the side
// of haste, but for clients that mix acknowledgements of one and of many in a queer order, and then by those
// milliseconds.
type ackDelay struct {
	urgent   bool   // the burst has something that somebody waits for
	prefetch uint64 // the smallest that the client asked for, 0 for none
	settled  uint64 // deliveries settled, about
	handed   uint64 // settled as of the last urgent burst: the machine knows of these
}

// decide takes note of a settlement of some deliveries; delivered is how many were ever sent to the client to settle.
func (p *ackDelay) decide(o entry.Outcome, settled, delivered uint64) {
	p.settled = min(p.settled+min(settled, delivered), delivered)
	if o != entry.Accepted || p.prefetch > 0 && 4*(p.settled-p.handed) >= p.prefetch {
		p.urgent = true
	}
}

func (p *ackDelay) asked(prefetch uint64) {
	if prefetch > 0 && (p.prefetch == 0 || prefetch < p.prefetch) {
		p.prefetch = prefetch
	}
}

// take answers whether the burst is urgent, and begins the next.
func (p *ackDelay) take() bool {
	u := p.urgent
	if p.urgent = false; u {
		p.handed = p.settled
	}
	return u
}
