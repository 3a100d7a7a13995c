package timeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store"
)

// Spool collects the snapshots and entries of one cluster's backups in a temporary file, so that a
// search can read them repeatedly and in any order.
type Spool struct {
	file     vfs.File
	size     int64
	groups   map[uint64]*spooled
	hasVhost bool // a replay has met the searched vhost
}

// extent is a part of the spool's file.
type extent struct{ offset, size int64 }

// stretch is a snapshot with the entries that follow it without a gap.
type stretch struct {
	snapshot extent // empty for a group that began later
	index    uint64
	entries  []extent
}

func (s *stretch) last() uint64 { return s.index + uint64(len(s.entries)) }

// spooled is the source for one group of a Spool.
type spooled struct {
	spool     *Spool
	stretches []*stretch
	contents  map[message.Loc]int64 // the offsets of the snapshots' contents
}

// NewSpool returns a Spool that appends to an empty file.
func NewSpool(file vfs.File) *Spool { return &Spool{file: file, groups: map[uint64]*spooled{}} }

func (s *Spool) append(b []byte) (extent, error) {
	at := extent{s.size, int64(len(b))}
	s.size += at.size
	_, err := s.file.Write(b)
	return at, err
}

func (s *Spool) read(at extent) ([]byte, error) {
	b := make([]byte, at.size)
	_, err := io.ReadFull(io.NewSectionReader(s.file, at.offset, at.size), b)
	return b, err
}

func (s *Spool) group(id uint64) *spooled {
	if s.groups[id] == nil {
		s.groups[id] = &spooled{spool: s, contents: map[message.Loc]int64{}}
	}
	return s.groups[id]
}

// AddSnapshot adds a group's snapshot at an index, unless the entries so far lead to it. Add the
// oldest backup first.
func (s *Spool) AddSnapshot(group, index uint64, from io.Reader) error {
	g := s.group(group)
	if n := len(g.stretches); n > 0 && g.stretches[n-1].last() >= index {
		return nil
	}
	size, err := io.Copy(s.file, from)
	g.stretches = append(g.stretches, &stretch{snapshot: extent{s.size, size}, index: index})
	s.size += size
	return err
}

// AddEntry adds a group's next entry. It ignores one that an earlier backup had too.
func (s *Spool) AddEntry(group, index uint64, data []byte) error {
	g := s.group(group)
	if len(g.stretches) == 0 {
		g.stretches = []*stretch{{index: index - 1}}
	}
	end := g.stretches[len(g.stretches)-1]
	if index <= end.last() {
		return nil
	}
	at, err := s.append(data)
	end.entries = append(end.entries, at)
	return err
}

// Find searches the backups, which cover the time between from and until.
func (s *Spool) Find(ctx context.Context, r Request, from, until time.Time) (result Result, err error) {
	if r.MessageSearch, err = Resolve(r.MessageSearch); err != nil {
		return Result{}, err
	}
	delete(s.groups, 0) // the system group has no messages
	x := search{Request: r, groups: slices.Sorted(maps.Keys(s.groups)), earliest: from.UnixMilli(), backup: true}
	x.run = func(j *job) (*report, error) {
		if r.Progress != nil {
			r.Progress(fmt.Sprintf("replaying group %d", j.Group))
		}
		return run(j, s.groups[j.Group], &pacer{ctx: ctx, percent: new(atomic.Int64)}), nil
	}
	result, err = x.find(until.UnixMilli())
	if err == nil && ctx.Err() == nil && !s.hasVhost && result.Complete && len(result.Messages) == 0 && r.After == "" {
		err = fmt.Errorf("the backup has no vhost '%s' in the searched time", r.Vhost)
	}
	return result, cmp.Or(ctx.Err(), err)
}

func (g *spooled) load(group uint64, s *stretch) (*core.Machine, error) {
	if s.snapshot.size == 0 {
		return core.New(group), nil
	}
	return store.ReadSnapshot(io.NewSectionReader(g.spool.file, s.snapshot.offset, s.snapshot.size),
		group, func(loc message.Loc, b []byte) error {
			if _, known := g.contents[loc]; known {
				return nil
			}
			at, err := g.spool.append(b)
			g.contents[loc] = at.offset
			return err
		})
}

func (g *spooled) replay(p *pass, _ int64, _ uint64) error {
	for _, s := range g.stretches {
		m, err := g.load(p.Group, s)
		if err != nil {
			return err
		}
		if p.m != nil && m.Stamp() >= p.Since {
			p.surveyAtStart()
			p.gap("no backup has the events from %s to %s", instant(p.m.Stamp()), instant(m.Stamp()))
		}
		p.begin(m, s.index, s.last())
		for i := 0; ; i++ {
			if g.spool.hasVhost = g.spool.hasVhost || m.Observing(); i == len(s.entries) {
				break
			}
			data, err := g.spool.read(s.entries[i])
			if err == nil {
				err = p.apply(s.index+uint64(i)+1, data)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (g *spooled) content(loc message.Loc, size uint32) ([]byte, error) {
	if offset, known := g.contents[loc]; known {
		return g.spool.read(extent{offset, int64(size)})
	}
	for _, s := range g.stretches {
		if index := loc.Index(); index > s.index && index <= s.last() {
			return g.spool.read(extent{s.entries[index-s.index-1].offset + int64(loc.Offset()), int64(size)})
		}
	}
	return nil, errors.New("the backup lacks the content")
}
