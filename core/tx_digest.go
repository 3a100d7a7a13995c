package core

import (
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/internal/feature"
)

// gathered is an incremental digest of a channel's open transaction, so that an entry hashes only
// the items that it adds.
type gathered struct {
	publishes, settlements digestOf
	summed                 bool // from feature.SummedTransactionHash on: the row's hash is made of sums
	copies                 int  // message copies that the commit will enqueue
	steps                  int  // the commit's work in addition to the copies
}

// digestOf summarizes the first count publishes or settlements of an open transaction, and stands
// in for them when the channel's row is hashed.
type digestOf struct {
	count   uint64
	bytes   int
	sum     uint64 // a chain of the items' hashes, from feature.SummedTransactionHash on
	encoded []byte // the items themselves, at older feature levels
}

func (d *digestOf) add(item interface{ code(*rowCoder) }, summed bool) {
	c := rowCoder{buf: d.encoded, encoding: true, hashing: true}
	item.code(&c)
	d.count++
	d.bytes += len(c.buf) - len(d.encoded)
	if d.encoded = c.buf; summed {
		d.sum = mix(d.sum^mixC, xxhash.Sum64(c.buf))
		d.encoded = c.buf[:0]
	}
}

func (g *gathered) code(c *rowCoder) {
	for _, d := range [...]*digestOf{&g.publishes, &g.settlements} {
		c.count(&d.count)
		if g.summed {
			c.u64(&d.sum)
		} else {
			c.buf = append(c.buf, d.encoded...)
		}
	}
}

// digest adds the new items of a channel's open transaction to its running hash.
func (m *View) digest(h *channel) *gathered {
	g := &h.gathered
	g.summed = m.has(feature.SummedTransactionHash)
	for int(g.publishes.count) < len(h.Pending) {
		p := &h.Pending[g.publishes.count]
		g.publishes.add(p, g.summed)
		g.copies += len(p.Routes)
		g.steps += p.commitSteps()
		if p.Due != 0 {
			g.steps += len(p.Routes) * stepsSchedule
		}
		if p.Key != nil {
			g.steps += int(p.Key.Steps)
		}
	}
	for int(g.settlements.count) < len(h.Settled) {
		g.settlements.add(&h.Settled[g.settlements.count], g.summed)
	}
	return g
}

// commitSteps returns the work of committing a publish, apart from enqueuing it. Ordinary
// annotations cost nothing, so that a transaction of the maximum size, txMax, may have them.
func (p *pending) commitSteps() int {
	const ordinary = 16
	steps := p.Annotations.annotationData.steps()
	return stepsCommand + max(steps-ordinary, 0) + strings.Count(p.Exchange, "\n")*(stepsObject+stepsRow+steps)
}

// checkGathered returns why a transaction is too large with its newest publish, "" if it is not.
func (m *Machine) checkGathered(h *channel) string {
	if !m.has(feature.WorkBudget) {
		return ""
	}
	switch g := m.digest(h); {
	case g.publishes.bytes > m.budget.txBytes:
		return tooLarge(m.budget.txBytes, "bytes of routes and keys")
	case m.transactionsFull(h.session):
		return m.transactionsFullText()
	case g.steps+h.session.vhost.copySteps(g.copies) > m.budget.message:
		return tooLarge(m.budget.message, fmt.Sprintf("steps of work, with %d copies of messages in queues", g.copies))
	}
	return ""
}

func tooLarge(limit int, unit string) string {
	return fmt.Sprintf("transaction is too large: it exceeds the limit of %d %s; commit more often", limit, unit)
}
