package log

import (
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/replication/durable"
)

// To survive a full disk, the log keeps one spare file open and preallocated. When that file is
// used and no other can be created, the log calls Options.Full. Appends then wait, and only the
// small truncation records are written, into the rest of the current segment. That allows a segment
// to be dropped, its file becomes the new spare, and appends resume. Running out of file
// descriptors is handled in the same way.

// wakeKeeper makes the keepSpare goroutine check that a spare file exists.
func (l *Log) wakeKeeper() {
	select {
	case l.keeperWake <- struct{}{}:
	default:
	}
}

// keepSpare keeps a spare file available, and retries periodically while the disk is full.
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
			if l.followDisk() || l.isWaiting() {
				l.refill()
			}
		}
		l.markEnd()
	}
}

func (l *Log) isWaiting() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.full != nil || l.stuck != nil
}

// refill preallocates a file for the next segment if there is none, and lets a write that found the
// disk full try again.
func (l *Log) refill() {
	switch err := l.stockSpares(); {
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

// setFull records why no spare file can be created, or nil if one is available.
func (l *Log) setFull(err error) {
	l.mu.Lock()
	l.full = err
	l.awake.Broadcast()
	l.mu.Unlock()
	l.tellFull()
}

// setStuck records the error of a write that found the disk full, or nil after a successful write.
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

// tellFull calls Options.Full if the log has become unwritable, or writable again.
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

// retryWhileFull runs an operation on a segment's file, and retries it while the disk is full. That
// is safe because nothing of it was acknowledged, and the retry writes to the same offset. During
// Open it fails instead of waiting. It returns ErrClosed if the log closes first.
func (l *Log) retryWhileFull(what string, segment uint64, do func() error) error {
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
		l.o.Disk.Failed(0)
		l.setStuck(err)
		if !l.awaitRetry() {
			return ErrClosed
		}
	}
}

// awaitRetry blocks until a write that found the disk full should be retried. It returns false if
// the log closes or fails.
func (l *Log) awaitRetry() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.retry && !l.closing && !l.failed {
		l.awake.Wait()
	}
	return !l.closing && !l.failed
}
