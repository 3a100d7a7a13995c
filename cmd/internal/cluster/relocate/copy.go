package relocate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/diskspace"
)

// This file copies a moving vhost's message bodies and state from its old group to its new ones.

const (
	// batchBytes is the size at which a proposal with message contents is full.
	batchBytes = 512 << 10
	// Once a pass copies no more than about remainderBytes, the rest is copied while the vhost is
	// paused.
	remainderBytes = 4 << 20
	alarmWaitMax   = time.Minute
)

var errBusy = errors.New("waiting for the vhost to finish a purge, a change of policy or its dead letters")

func (s *Service) excerpt(ctx context.Context, v *vhost, r core.ExcerptRequest) (core.Excerpt, error) {
	r.CopyKey = v.origin()
	r.Fragmented = len(v.To) > 1
	x, err := ask(ctx, s, excerptQuery, v.From, r)
	switch {
	case err != nil:
		return x, err
	case x.Obstacle != "":
		return x, obstacle(x.Obstacle)
	case !x.Found && r.Move != 0:
		return x, errBusy
	case !x.Found:
		return x, obstacle(fmt.Sprintf("group %d does not have it", v.From))
	}
	return x, nil
}

// findObstacle reads the topology of a running vhost, and returns an error if the vhost cannot be
// moved.
func (s *Service) findObstacle(ctx context.Context, v *vhost) (err error) {
	for x := (core.Excerpt{}); !x.Last() && err == nil; {
		x, err = s.excerpt(ctx, v, core.ExcerptRequest{From: x.Next, Scope: core.ExcerptTopology})
	}
	return err
}

// stageBacklog copies the message bodies of a vhost that is still serving to its new group, in
// repeated passes, until a pass is short or no shorter than the one before.
func (m *move) stageBacklog(ctx context.Context) error {
	for before := math.MaxInt; ; {
		copied, err := m.stageStreams(ctx)
		if err != nil {
			return err
		}
		for x := (core.Excerpt{}); !x.Last(); {
			if x, err = m.excerpt(ctx, &m.vhost, core.ExcerptRequest{From: x.Next, Scope: core.ExcerptContents}); err != nil {
				return err
			}
			n, err := m.stage(ctx, x.Contents)
			if err == nil && m.Waiting != "" && (n > 0 || x.Last()) {
				err = m.save(ctx, &m.vhost, func(*record) {})
			}
			if err != nil {
				return err
			}
			copied += n
		}
		if copied <= remainderBytes || copied >= before {
			return nil
		}
		before = copied
	}
}

// stage sends the moving vhost's first new group those message contents that it does not have yet,
// and returns their size in bytes.
func (m *move) stage(ctx context.Context, contents []message.Part) (bytes int, err error) {
	return m.stageFrom(ctx, contents, m.set.Replica(m.From).Contents)
}

// contentReader returns the bytes of contents.
type contentReader func(context.Context, []message.Part) ([][]byte, error)

func (m *move) stageFrom(ctx context.Context, contents []message.Part, read contentReader) (bytes int, err error) {
	if len(contents) == 0 {
		return 0, nil
	}
	missing, err := ask(ctx, m.Service, unstagedQuery, m.To[0], contentsRequest{m.target(), contents})
	slices.SortFunc(missing, func(a, b message.Part) int { return cmp.Compare(a.Loc, b.Loc) })
	for missing = slices.Compact(missing); len(missing) > 0 && err == nil; {
		n := 0
		for end := bytes + batchBytes; n < len(missing) && bytes < end; n++ {
			bytes += int(missing[n].Size)
		}
		err = m.stageBatch(ctx, missing[:n], read)
		missing = missing[n:]
	}
	return bytes, err
}

// checkAlarms returns an error while an alarm blocks a new group, and ends the move once that has lasted for
// alarmWaitMax. The incomplete copy may be the cause, and would then block the publishers until the move is cancelled.
func (m *move) checkAlarms(group uint64) error {
	reason := m.o.Blocked(group)
	switch {
	case reason == "":
		m.blockedSince = time.Time{}
		return nil
	case m.blockedSince.IsZero():
		m.blockedSince = time.Now()
	case time.Since(m.blockedSince) >= alarmWaitMax:
		return obstacle(fmt.Sprintf("group %d has taken no messages for %d s: %s; make room for a second copy of the messages, "+
			"and repeat the move", group, alarmWaitMax/time.Second, reason))
	}
	return fmt.Errorf("group %d takes no messages: %s", group, reason)
}

func (m *move) stageBatch(ctx context.Context, contents []message.Part, read contentReader) error {
	return m.sendBatch(ctx, func(target core.CopyInfo) ([]byte, error) {
		bodies, err := read(ctx, contents) // it also fails if a message was consumed meanwhile, and its part of the log is gone
		commands := make([]byte, 0, 2*batchBytes)
		for i, body := range bodies {
			commands = entry.Append(commands, &entry.CopyContent{
				Vhost:   target.Vhost,
				Copy:    m.Number,
				Origin:  uint64(contents[i].Loc),
				Content: body,
			})
		}
		return commands, err
	}, func(ctx context.Context) bool {
		missing, err := unstagedQuery.Ask(ctx, m.set, m.To[0], contentsRequest{m.target(), contents[len(contents)-1:]})
		return err == nil && len(missing) == 0
	})
}

// sendBatch commits commands with messages in the first new group, if that has room for them.
func (m *move) sendBatch(ctx context.Context, encode func(target core.CopyInfo) ([]byte, error), shows func(context.Context) bool) error {
	group := m.To[0]
	if err := m.checkAlarms(group); err != nil {
		return err
	}
	if _, local := m.set.Local(group); local {
		bytes := batchBytes + m.o.Disk.Read().Unit() // the log grows by whole files
		release, err := m.o.Disk.TryReserve(diskspace.Optional, bytes)
		if err != nil {
			return obstacle(fmt.Sprintf("node %d cannot store a second copy of the messages: %v", m.set.Self(), err))
		}
		defer release()
		m.o.Disk.AwaitBorrowed(ctx, bytes+m.o.Disk.Read().Floor/2) // the next checkpoint lists all staged contents
	}
	target, err := m.arriving(ctx, group)
	if err != nil {
		return err
	}
	commands, err := encode(target)
	if err != nil {
		return err
	}
	err = m.commit(ctx, group, commands, shows)
	if err == nil {
		m.noteProgress()
	}
	return err
}

// arriving returns the state of the vhost's new copy in a group, or an error if that copy is
// unusable or this node should stop working on the move.
func (m *move) arriving(ctx context.Context, group uint64) (core.CopyInfo, error) {
	x, err := m.find(ctx, group, m.target())
	switch {
	case err != nil:
		return x, err
	case x.Broken || x.Phase == entry.CopyDiscarded:
		return x, fmt.Errorf("group %d has no usable copy", group)
	}
	return x, m.proceed(ctx)
}

// sendState sends the paused vhost's state from its old group to a new one, beginning after the
// part that has already arrived.
func (m *move) sendState(ctx context.Context, group uint64) error {
	scope := core.ExcerptAll
	if group != m.To[0] {
		scope = core.ExcerptTopology
	}
	for hasStreams := false; ; {
		at, err := m.arriving(ctx, group)
		if err != nil || complete(at) {
			return err
		}
		x, err := m.excerpt(ctx, &m.vhost, core.ExcerptRequest{From: at.Imported, Scope: scope, Move: m.Number, Bindings: at.Bindings})
		if err != nil {
			return err
		}
		if at.Imported == (entry.CopyCursor{}) && !hasStreams { // the excerpt proves that the streams get no more messages
			if _, err := m.stageStreams(ctx); err != nil {
				return err
			}
			hasStreams = true
			continue // retention may have outdated the excerpt
		}
		if _, err := m.stage(ctx, x.Contents); err != nil {
			return err
		}
		state := &entry.CopyState{CopyKey: m.target(), From: at.Imported, To: x.Next, State: x.State}
		if err := m.change(ctx, group, m.target(), state, func(now core.CopyInfo) bool { return now.Imported != at.Imported }); err != nil {
			return err
		}
		m.noteProgress()
	}
}
