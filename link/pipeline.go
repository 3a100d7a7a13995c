package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// These constants limit the entries that are forwarded to the standby's leader and not yet applied
// here. They need to cover only the standby's own commit latency: TCP's window covers the distance
// to the primary.
const (
	windowBytes = 16 << 20
	windowItems = 512
)

// flushInterval is how long entries are collected before they are forwarded. On a narrow link a full batch takes
// seconds, in which the primary would see no progress, and count the standby as lost.
const flushInterval = 100 * time.Millisecond

// pipeline forwards the entries of one read or stream to the group's leader.
type pipeline struct {
	follower *follower
	start    Standing       // the group's state when the read began
	last     entry.Position // the position of the last entry received
	received atomic.Uint64  // the index of the last entry forwarded; safe from any goroutine

	held      []entry.Replay // entries received and not yet forwarded
	heldBytes int

	unapplied []portion // entries forwarded and perhaps not yet applied, oldest first
	bytes     int       // total size of unapplied
}

// portion is the last index and the size of a batch of entries that was forwarded to the standby's
// leader.
type portion struct {
	last  uint64
	bytes int
}

func (f *follower) newPipeline(now Standing) *pipeline {
	p := &pipeline{follower: f, start: now, last: now.Position}
	p.received.Store(now.Position.Index)
	return p
}

// forward passes the entries in a response of the primary to the standby's leader. After an error
// it still passes on the intact ones.
func (p *pipeline) forward(ctx context.Context, a *answer) error {
	for flushed := time.Now(); ; {
		item, err := a.next()
		if errors.Is(err, io.EOF) {
			return p.flush(ctx, a)
		}
		if err == nil {
			p.last, err = p.follower.follows(p.last, item)
		}
		if err != nil {
			return errors.Join(err, p.flush(ctx, a))
		}
		p.held = append(p.held, entry.Replay{
			Source: a.Cluster, Generation: a.Generation, Group: p.follower.group,
			Position: p.last, Fingerprint: item.Fingerprint, Inner: item.Data,
		})
		p.heldBytes += len(item.Data)
		if p.heldBytes >= windowBytes/4 || len(p.held) >= windowItems/4 || time.Since(flushed) >= flushInterval {
			if err := p.flush(ctx, a); err != nil {
				return err
			}
			flushed = time.Now()
		}
	}
}

// flush forwards the buffered entries to the leader, and waits until the unapplied ones are down to
// half their limit.
func (p *pipeline) flush(ctx context.Context, a *answer) error {
	if len(p.held) == 0 {
		return nil
	}
	held := p.held
	invariant.Check(p.received.Load()+uint64(len(held)) == p.last.Index, "the forwarded entries have a gap or a repeat")
	p.unapplied = append(p.unapplied, portion{p.last.Index, p.heldBytes})
	p.bytes += p.heldBytes
	p.held = nil
	p.heldBytes = 0
	p.received.Store(p.last.Index)
	if err := p.follower.replica.Replay(held); err != nil {
		return fmt.Errorf("forwarding entries to the group's leader: %w", err)
	}
	needed := p.last.Index - min(p.last.Index, windowItems/2)
	for len(p.unapplied) > 0 && (p.unapplied[0].last <= needed || p.bytes > windowBytes/2) {
		needed = max(needed, p.unapplied[0].last)
		p.bytes -= p.unapplied[0].bytes
		p.unapplied = p.unapplied[1:]
	}
	invariant.Check(needed <= p.last.Index, "the standby waits for an entry that it has not forwarded")
	invariant.Check(len(p.unapplied) > 0 || p.bytes == 0, "the window counts entries that are applied")
	return p.follower.settle(ctx, a, needed)
}

// settle waits until the entry index is applied here. It returns errStalled if the position does
// not advance for stallTimeout.
func (f *follower) settle(ctx context.Context, a *answer, index uint64) error {
	for at := f.replica.Standing().Position.Index; at < index; {
		a.timer.Reset(stallTimeout + answerTimeout)
		f.await(ctx, at+1, stallTimeout)
		now := f.replica.Standing()
		switch {
		case now.Diverged != "":
			return f.diverged(now)
		case now.Role != Standby || now.Remote || ctx.Err() != nil:
			return ctx.Err()
		case now.Position.Index == at:
			return errStalled
		}
		at = now.Position.Index
	}
	return nil
}
