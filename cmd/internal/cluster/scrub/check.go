package scrub

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// bytesPerSecond is under 2 % of the slowest common cloud volume, which has 125 MB/s.
	bytesPerSecond = 2 << 20
	// restFactor is how many times longer the check rests than it has worked.
	restFactor = 99
	// sliceBytes is how much is read between two rests. Each read counts as readBytes more than its size.
	sliceBytes, readBytes = 256 << 10, 128

	// The pause after a pass is pauseFactor times its length at full speed, within these bounds.
	pauseFactor                 = 4
	shortestPause, longestPause = 30 * time.Second, 24 * time.Hour
)

// pacer slows down a check.
type pacer struct {
	ctx   context.Context
	total *atomic.Uint64
	bytes int       // since the last rest
	woke  time.Time // the end of the last rest
}

// pace counts a read, and rests after each slice.
func (p *pacer) pace(bytes int) error {
	p.total.Add(uint64(bytes))
	p.bytes += bytes + readBytes
	if p.bytes < sliceBytes {
		return nil
	}
	return p.rest()
}

// rest waits in proportion to the work, which includes the wait for the disk and for a processor.
func (p *pacer) rest() error {
	worked := min(time.Since(p.woke), time.Second) // a longer time is a pause of the process or the disk
	task.Sleep(p.ctx, max(restFactor*worked, time.Duration(p.bytes)*time.Second/bytesPerSecond))
	p.bytes = 0
	p.woke = time.Now()
	return p.ctx.Err()
}

// checkForever reads the node's files in passes, until ctx ends.
func (s *Service) checkForever(ctx context.Context) {
	covered := false
	for pause := shortestPause; task.Sleep(ctx, pause); {
		before := s.CheckedBytes()
		covered = covered || s.fetchDropped(ctx) == nil
		if s.check(&pacer{ctx: ctx, total: &s.checkedBytes, woke: time.Now()}) == nil {
			s.passes.Add(1)
		}
		length := time.Duration((s.CheckedBytes()-before)/bytesPerSecond) * time.Second
		pause = min(max(pauseFactor*length, shortestPause), longestPause)
	}
}

// check makes one pass. Its only error is that of the pacer.
func (s *Service) check(p *pacer) error {
	if err := s.o.Dir.CheckCopies(s.o.Damage); err != nil {
		s.o.Logger.Debug("cannot check the small files", "error", err)
	}
	err := errors.Join(s.o.Groups.Node().CheckLog(p.pace), s.o.Store.Check(p.pace))
	for _, r := range s.o.Groups.Locals() {
		if err != nil {
			break
		}
		unread := r.State.Files().Check(p.pace)
		if err = p.ctx.Err(); err == nil && unread != nil {
			s.o.Logger.Warn("cannot check or repair a stream's file; if this repeats, examine the disk", "error", unread)
		}
	}
	return errors.Join(err, p.rest())
}

// fetchDropped fetches the bodies that the state expects in entries which the log has dropped. There are
// such bodies if damage has made the store forget its last evacuation.
func (s *Service) fetchDropped(ctx context.Context) (err error) {
	for _, r := range s.o.Groups.Locals() {
		done := make(chan error, 1)
		if stopped := r.Raft().BetweenEntries(ctx, func() {
			first := r.Raft().FirstIndex()
			if references, _ := r.State.Live(0, first); references == 0 {
				done <- nil
			} else {
				r.State.Evacuate(0, first, func(err error) { done <- err })
			}
		}); stopped != nil {
			return stopped
		}
		select {
		case failure := <-done:
			err = cmp.Or(err, failure)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}
