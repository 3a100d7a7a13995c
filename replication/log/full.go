package log

import (
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/replication/durable"
)

// A full disk. One spare file, open and its space allocated, is always in stock. When it is taken
// and no other can be made, the log says why: appends wait and only truncations, which are small,
// are written, into the room that the current segment has. So segments can be dropped, the dropped
// file is the new spare, and the log goes on. Used-up file descriptors are the same case.

// wakeKeeper has the stock of spare files looked at.
func (l *Log) wakeKeeper() {
	select {
	case l.keeperWake <- struct{}{}:
	default:
	}
}

// keepSpare keeps a spare file in stock, and looks for room while there is none.
func (l *Log) keepSpare() {
	defer close(l.keeperDone)
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	var written uint64
	for {
		select {
		case <-l.stop:
			return
		case <-l.keeperWake:
			l.refill()
		case <-tick.C:
			now := l.stats.bytes.Load()
			l.fitSpares(int64(now - written))
			written = now
			l.followKey()
			if l.isWaiting() {
				l.refill()
			}
		}
	}
}

func (l *Log) isWaiting() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.full != nil || l.stuck != nil
}

// refill makes a spare file if there is none, and lets a stuck write try again.
func (l *Log) refill() {
	l.sparesMu.Lock()
	var err error
	if len(l.spares) == 0 {
		var s spare
		if s, err = l.makeSpare(l.o.SegmentBytes); err == nil {
			l.spares = append(l.spares, s)
		}
	}
	l.sparesMu.Unlock()
	switch {
	case err == nil:
		l.setFull(nil)
	case waits(err):
		l.setFull(err)
	default:
		l.o.Logger.Warn("cannot create a spare log file", "error", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retry = true
	l.awake.Broadcast()
}

// setFull records whether a spare file is in stock (nil) or cannot be made.
func (l *Log) setFull(err error) {
	l.mu.Lock()
	l.full = err
	l.awake.Broadcast()
	l.mu.Unlock()
	l.tellFull()
}

// setStuck records that a write finds no room, or (nil) that one did.
func (l *Log) setStuck(err error) {
	l.mu.Lock()
	same := l.stuck == nil && err == nil
	l.stuck = err
	l.retry = false
	l.mu.Unlock()
	if !same {
		l.tellFull()
	}
}

// tellFull calls Options.Full when the answer has changed.
func (l *Log) tellFull() {
	l.fullMu.Lock()
	defer l.fullMu.Unlock()
	l.mu.Lock()
	err := l.full
	if err == nil {
		err = l.stuck
	}
	l.mu.Unlock()
	if (err != nil) != l.fullTold {
		l.fullTold = err != nil
		l.o.Full(err)
	}
}

// patiently does to a segment's file what takes room, on a full disk again until there is some:
// nothing of it was acknowledged, and it is done again in the same place. An opening does not wait.
// Errors: ErrClosed where the log ends first.
func (l *Log) patiently(what string, segment uint64, do func() error) error {
	for {
		err := do()
		if err == nil {
			l.setStuck(nil)
			return nil
		}
		full := durable.IsFull(err)
		if full {
			err = fmt.Errorf("%w: %w", ErrFull, err)
		}
		err = fmt.Errorf("log: %s %s: %w", what, l.segmentPath(segment), err)
		if !full || !l.opened {
			return err
		}
		l.setStuck(err)
		if !l.awaitRetry() {
			return ErrClosed
		}
	}
}

// awaitRetry blocks a stuck write until it is worth another try; it is false when the log ends.
func (l *Log) awaitRetry() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.retry && !l.closing && !l.failed {
		l.awake.Wait()
	}
	return !l.closing && !l.failed
}
