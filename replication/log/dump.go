package log

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
)

// Record is a record as Dump finds it. Which fields mean something depends on Kind.
type Record struct {
	Segment uint64
	Offset  int64 // the record's offset in the segment file; 0 for state from the segment's header
	Kind    Kind
	Group   uint64
	Index   uint64 // commit index for KindHardState, number of the write for KindBarrier
	Term    uint64
	Type    raftpb.EntryType // set for KindEntry
	Vote    uint64           // set for KindHardState
	Durable int64            // for KindBarrier, the offset up to which the segment was synced at the time
	Data    []byte           // set for KindEntry; valid only during the visit
}

// Dump visits every record of the log in dir, oldest first, and changes nothing. For each segment
// it visits the groups' state from the header, and then the records. No process may have the log
// open. A torn tail is not an error. After damage, Dump continues with the next segment, and
// returns all DamageErrors joined. An error from visit stops it.
func Dump(fs vfs.FS, dir string, visit func(Record) error) error {
	return DumpAfter(fs, dir, nil, visit)
}

// DumpAfter visits the log's records as Dump does, but skips each group's entries up to an index.
// Their data is neither read nor checked, so the end of a long log is found quickly.
func DumpAfter(fs vfs.FS, dir string, after map[uint64]uint64, visit func(Record) error) error {
	found, err := list(fs, dir)
	if err != nil {
		return err
	}
	scanners, err := (&Log{o: Options{FS: fs, Dir: dir}}).openScanners(found.segments)
	defer func() {
		for _, s := range scanners {
			s.file.Close() //nolint:errcheck // the file was only read
		}
	}()
	if err != nil {
		return err
	}
	current, ends := live(scanners)
	var damage []error
	for _, s := range current {
		end, sealed := ends[s.header.id]
		s.after = after
		err := dumpSegment(s, end, sealed, visit)
		if d := (*DamageError)(nil); err != nil && !errors.As(err, &d) {
			return err
		}
		damage = append(damage, err)
	}
	return errors.Join(damage...)
}

func dumpSegment(s *scanner, end seal, sealed bool, visit func(Record) error) error {
	for _, g := range s.header.groups {
		for _, r := range [...]Record{
			{Kind: KindHardState, Index: g.commit, Term: g.term, Vote: g.vote},
			{Kind: KindTruncate, Index: g.truncated.index, Term: g.truncated.term},
		} {
			r.Segment = s.header.id
			r.Group = g.group
			if err := visit(r); err != nil {
				return err
			}
		}
	}
	return walk(s, end, sealed, func(r record) error {
		if s.skips(&r) {
			return nil
		}
		out := Record{Segment: s.header.id, Offset: r.offset - recordHeaderBytes, Kind: r.kind, Group: r.group, Index: r.index,
			Term: r.term, Vote: r.vote, Durable: r.barrier.durable}
		if r.kind == KindEntry {
			out.Type = raftpb.EntryType(r.entryType)
			out.Data = make([]byte, r.size)
			if err := s.read(out.Data, r.offset); err != nil {
				return err
			}
		}
		return visit(out)
	})
}
