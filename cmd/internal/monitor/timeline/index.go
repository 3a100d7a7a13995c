package timeline

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

// The index has a filter for each sealed segment of the log. It is only a cache: a search reads a
// segment whose filter is missing or damaged.

const (
	indexInterval = time.Second
	// While the log grows by more than busyBytes in an interval, one filter is built in each busyPause.
	// That takes about 1 % of a core, and the rest is done when the load has fallen.
	busyBytes = 16 << 20
	busyPause = 4 * time.Second
	// The number of segments can stay the same while they change, so they are also listed after so much log.
	relistBytes = 4 << 20
)

// These keys stand for facts about a whole segment.
var (
	keyOpaque      = keyOf([]byte("\x00opaque")) // the segment may have any id
	keyRepublished = keyOf([]byte(markPrefix))
)

// indexer keeps the index in line with the log.
type indexer struct {
	o       *Options
	damaged atomic.Bool // a search has removed a filter

	// The remaining fields belong to the task.
	seen    log.Stats // at the last step
	listed  uint64    // the bytes that the log had written when the segments were last listed
	off     bool
	pending bool
	built   time.Time
	failed  map[string]bool // the filters of damaged segments
}

// Task returns the task that builds and removes the index's files.
func (s *Service) Task() task.Task {
	return task.Task{Name: "index of the message history", Interval: indexInterval, Step: s.index.step}
}

// filterName identifies a segment by all that is known of it, because a log that replaces another
// repeats its numbers.
func filterName(s log.SegmentInfo) string {
	return fmt.Sprintf("%d-%08x.%d", s.ID, keyOf(fmt.Append(nil, s.Bytes, s.Groups)), filterVersion)
}

func (x *indexer) path(name string) string { return x.o.FS.PathJoin(x.o.IndexDir, name) }

func (x *indexer) step(ctx context.Context) error {
	node := x.o.Groups.Node()
	stats := node.Stats()
	off := node.HistoryExtent(groups.System).LimitBytes == 0 // also while the disk is short
	changed := stats.Segments != x.seen.Segments || stats.Bytes-x.listed > relistBytes || off != x.off
	busy := stats.Bytes-x.seen.Bytes > busyBytes
	x.seen = stats
	x.off = off
	if !x.damaged.Swap(false) && !changed && !x.pending {
		return nil
	}
	var sealed []log.SegmentInfo
	if !off {
		sealed = slices.DeleteFunc(node.LogSegments(), func(s log.SegmentInfo) bool { return !s.Sealed })
	}
	x.listed = stats.Bytes
	x.pending = true
	missing, err := x.removeOthers(sealed)
	if err != nil {
		return err
	}
	pace := &pacer{ctx: ctx, rests: true, resumed: time.Now()}
	for began := time.Now(); len(missing) > 0 && time.Since(began) < indexInterval; missing = missing[1:] {
		busy = busy || node.Stats().Bytes-stats.Bytes > busyBytes/4
		if busy && time.Since(x.built) < busyPause {
			return nil
		}
		x.built = time.Now()
		if err := x.build(missing[0], pace); err != nil {
			return err
		}
	}
	if x.pending = len(missing) > 0; x.pending && !busy {
		return task.After(time.Millisecond)
	}
	return nil
}

// removeOthers removes the files that belong to none of the segments, and returns the segments that
// need a filter.
func (x *indexer) removeOthers(segments []log.SegmentInfo) (missing []log.SegmentInfo, err error) {
	names, err := x.o.FS.List(x.o.IndexDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	others := map[string]bool{}
	for _, name := range names {
		others[name] = true
	}
	for _, s := range segments {
		name := filterName(s)
		holdsMessages := slices.ContainsFunc(s.Groups, func(r log.GroupRange) bool { return r.Group != groups.System })
		if holdsMessages && !others[name] && !x.failed[name] {
			missing = append(missing, s)
		}
		delete(others, name)
	}
	for _, name := range names {
		if !others[name] {
			continue
		}
		if err := x.o.FS.Remove(x.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return missing, nil
}

// build writes a segment's filter.
func (x *indexer) build(s log.SegmentInfo, pace *pacer) error {
	var keys []key
	u := unpacker{visit: func(c *carried) { keys = appendKeys(keys, c) }}
	err := x.o.Groups.Node().WalkSegment(s, func(data []byte) error {
		u.unpack(data)
		return pace.step()
	})
	if pace.err != nil {
		return nil //nolint:nilerr // the node is stopping
	}
	if err != nil { // the segment was dropped or is damaged, which a search of it reports
		x.failed[filterName(s)] = true
		return nil //nolint:nilerr // see above
	}
	if err := durable.MakeDir(x.o.FS, x.o.IndexDir, 0o700); err != nil {
		return err
	}
	return durable.Replace(x.o.FS, x.path(filterName(s)), encodeFilter(keys))
}

// appendKeys appends the keys of the ids by which a search can find a message quickly.
func appendKeys(keys []key, c *carried) []key {
	add := func(id []byte) {
		if len(id) > 0 {
			keys = append(keys, keyOf(id))
		}
	}
	if c.opaque {
		return append(keys, keyOpaque)
	}
	add(c.dedupID)
	if bytes.HasPrefix(c.dedupID, []byte(markPrefix)) && (len(keys) < 2 || keys[len(keys)-2] != keyRepublished) {
		keys = append(keys, keyRepublished)
	}
	var r message.Record
	if message.ParseRecord(c.bytes, &r) != nil {
		return keys
	}
	for _, property := range [...]message.Property{message.PropMessageID, message.PropCorrelationID} {
		if message.HasAny(r.Properties, property) {
			add(message.Text(r.Properties, property))
		}
	}
	if message.HasAny(r.Properties, message.PropHeaders) {
		for _, name := range dedupHeaders {
			add(headerText(r.Properties, name))
		}
	}
	return keys
}

// excludes reports whether a segment's filter proves that it has no message with a key from each of
// the lists.
func (x *indexer) excludes(s log.SegmentInfo, lists [][]key) bool {
	f, err := x.o.FS.Open(x.path(filterName(s)))
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // the file was only read
	info, err := f.Stat()
	if err != nil {
		return false
	}
	opaque, err := filterHas(f, info.Size(), keyOpaque)
	has := true
	for i := 0; i < len(lists) && has && !opaque && err == nil; i++ {
		has, err = filterHas(f, info.Size(), lists[i]...)
	}
	if err != nil {
		_ = x.o.FS.Remove(x.path(filterName(s))) // a filter that stays only slows searches down
		x.damaged.Store(true)
	}
	return !has
}
