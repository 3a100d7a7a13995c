package losttail

import (
	"fmt"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/tools/offline"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication/log"
)

// A standby that was ahead of the promoted one has unreplicated messages too, inside the entries that it has replayed.

// useOwnCuts converts the cuts to indexes in the node's log, if the node belonged to a standby.
func (t *Tail) useOwnCuts(dir *datadir.Dir) error {
	primary, err := standby.Replayed(dir)
	if err != nil || primary == "" {
		return err
	}
	t.replayed = true
	stored := maps.Clone(t.cuts)
	maps.DeleteFunc(stored, func(g, _ uint64) bool { return slices.Contains(t.absent, g) })
	own, err := standby.OwnCuts(dir, stored)
	for g := range stored {
		index, found := own[g]
		t.cuts[g] = index
		if !found { // so that the group does not count as examined
			t.starts[g] = 1
		}
	}
	return err
}

// record is an entry of the node's log.
type record struct {
	*log.Record
	// commands is the entry as the former primary wrote it, or nil if the record has none. It is a part of Data.
	commands []byte
}

// each visits the entries with commands in the node's log, using offline.EachEntry. A former primary's replays
// were written by the other site, and a standby's may be repeated.
func (t *Tail) each(beyond map[uint64]uint64, visit func(*record) error) error {
	seen := map[tailKey]bool{}
	return offline.EachEntry(t.fs, t.data, beyond, t.advanced, func(stored *log.Record) error {
		r := &record{Record: stored}
		switch {
		case entry.IsReplay(r.Data) != t.replayed:
		case !t.replayed:
			r.commands = r.Data
		default:
			x, err := entry.ReadReplay(r.Data)
			if err != nil {
				return fmt.Errorf("group %d entry %d: %w", r.Group, r.Index, err)
			}
			key := tailKey{group: r.Group, index: x.Position.Index}
			if !seen[key] && !entry.IsReplay(x.Inner) {
				r.commands = x.Inner
			}
			seen[key] = true
		}
		return visit(r)
	})
}

// eachCommand visits the commands of an entry.
func eachCommand(r *record, visit func(stamp int64, node uint64, cmd entry.Command) error) error {
	if len(r.commands) == 0 {
		return nil
	}
	e, err := entry.Read(r.commands)
	if err != nil {
		return fmt.Errorf("group %d entry %d: %w", r.Group, r.Index, err)
	}
	for b, ok := e.Next(); ok; b, ok = e.Next() {
		for rest := b.Commands; len(rest) > 0; {
			var cmd entry.Command
			if cmd, rest, err = entry.Next(rest); err != nil {
				return fmt.Errorf("group %d entry %d: %w", r.Group, r.Index, err)
			}
			if err := visit(e.Stamp, b.Node, cmd); err != nil {
				return err
			}
		}
	}
	return e.Err()
}
