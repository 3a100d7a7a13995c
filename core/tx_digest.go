package core

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/internal/codec"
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

func (d *digestOf) add(item interface{ code(*codec.Coder) }, summed bool) {
	c := codec.Coder{Buf: d.encoded, Encoding: true, Hashing: true}
	item.code(&c)
	d.count++
	d.bytes += len(c.Buf) - len(d.encoded)
	if d.encoded = c.Buf; summed {
		d.sum = mix(d.sum^mixC, xxhash.Sum64(c.Buf))
		d.encoded = c.Buf[:0]
	}
}

// AppendDigest implements codec.Digester.
func (g *gathered) AppendDigest(dst []byte) []byte {
	for _, d := range [...]*digestOf{&g.publishes, &g.settlements} {
		dst = binary.AppendUvarint(dst, d.count)
		if g.summed {
			dst = binary.AppendUvarint(dst, d.sum)
		} else {
			dst = append(dst, d.encoded...)
		}
	}
	return dst
}

// digest adds the new items of a channel's open transaction to its running hash.
func (h *channel) digest() *gathered {
	g := &h.gathered
	g.summed = h.session.vhost.has(feature.SummedTransactionHash)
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
	steps := p.Annotations.Data.Steps()
	return stepsCommand + max(steps-ordinary, 0) + strings.Count(p.Exchange, "\n")*(stepsObject+stepsRow+steps)
}

// checkGathered returns why a transaction is too large with its newest publish, "" if it is not.
func (h *channel) checkGathered(cx *context) string {
	if !cx.has(feature.WorkBudget) {
		return ""
	}
	switch g := h.digest(); {
	case g.publishes.bytes > cx.budget.txBytes:
		return tooLarge(cx.budget.txBytes, "bytes of routes and keys")
	case h.session.transactionsFull(cx):
		return cx.transactionsFullText()
	case g.steps+h.session.vhost.copySteps(g.copies) > cx.budget.message:
		return tooLarge(cx.budget.message, fmt.Sprintf("steps of work, with %d copies of messages in queues", g.copies))
	}
	return ""
}

func tooLarge(limit int, unit string) string {
	return fmt.Sprintf("transaction is too large: it exceeds the limit of %d %s; commit more often", limit, unit)
}
