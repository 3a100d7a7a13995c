package offline

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/cmd/internal/site/autobackup"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication/log"
)

// Record is a decoded log record, with the JSON form that dump-log prints.
type Record struct {
	Segment uint64    `json:"segment"`
	Offset  int64     `json:"offset"`
	Kind    string    `json:"kind"`
	Group   uint64    `json:"group"`
	Index   uint64    `json:"index"`
	Term    uint64    `json:"term"`
	Vote    uint64    `json:"vote,omitempty"`
	Type    string    `json:"type,omitempty"`
	Stamp   int64     `json:"stamp,omitempty"`   // Unix ms
	Replays *replayed `json:"replays,omitempty"` // on a standby: the entry's position in the primary's log
	// Sum is the first 16 hexadecimal digits of the entry's SHA-256. For a standby's entry it covers
	// only the primary's entry inside.
	Sum     string        `json:"sum,omitempty"`
	Batches []dumpedBatch `json:"batches,omitempty"`
	Error   string        `json:"error,omitempty"`
	bytes   int
}

// replayed is a position in a primary's log.
type replayed struct {
	Source string `json:"source"`
	Index  uint64 `json:"index"`
	Term   uint64 `json:"term"`
}

type dumpedBatch struct {
	Node        uint64          `json:"node"`
	Incarnation uint64          `json:"incarnation"` // 0 marks control commands
	Seq         uint64          `json:"seq"`
	Commands    []dumpedCommand `json:"commands"`
}

type dumpedCommand struct {
	Kind    string        `json:"kind"`
	Command entry.Command `json:"command"`
}

// Describe decodes a log record. It includes an entry's commands only if commands is true.
func Describe(r *log.Record, commands bool) *Record {
	d := &Record{
		Segment: r.Segment, Offset: r.Offset, Kind: fmt.Sprint(r.Kind), Group: r.Group, Index: r.Index, Term: r.Term, Vote: r.Vote,
		bytes: len(r.Data),
	}
	if r.Kind != log.KindEntry {
		return d
	}
	d.Type = strings.TrimPrefix(r.Type.String(), "Entry")
	if r.Type == raftpb.EntryNormal {
		if data := d.unwrap(r.Data); commands && len(data) > 0 {
			d.decode(data)
		}
	}
	return d
}

// unwrap returns an entry's data without the envelope that a standby adds, and sets d.Sum. It
// returns nil for Raft's empty entries and for an unreadable envelope.
func (d *Record) unwrap(data []byte) []byte {
	if entry.IsReplay(data) {
		x, err := entry.ReadReplay(data)
		if err != nil {
			d.Error = err.Error()
			return nil
		}
		d.Replays = &replayed{x.Source, x.Position.Index, x.Position.Term}
		data = x.Inner
	}
	if len(data) == 0 {
		return nil
	}
	sum := sha256.Sum256(data)
	d.Sum = hex.EncodeToString(sum[:8])
	return data
}

// decode adds an entry's batches to d. A decoding error is stored in d.Error, so that a damaged log
// can still be dumped.
func (d *Record) decode(data []byte) {
	e, err := entry.Read(data)
	if err != nil {
		d.Error = err.Error()
		return
	}
	d.Stamp = e.Stamp
	for b, ok := e.Next(); ok; b, ok = e.Next() {
		commands, err := decodeCommands(b.Commands)
		d.Batches = append(d.Batches, dumpedBatch{b.Node, b.Incarnation, b.Seq, commands})
		if err != nil {
			d.Error = err.Error()
		}
	}
	if err := e.Err(); err != nil {
		d.Error = err.Error()
	}
}

func decodeCommands(b []byte) (list []dumpedCommand, err error) {
	for len(b) > 0 {
		var cmd entry.Command
		if cmd, b, err = entry.Next(b); err != nil {
			return list, err
		}
		if p, ok := cmd.(*entry.Parameter); ok && p.Name == autobackup.PlanParameter && p.Value != "" {
			p.Value = "***" // the plan has S3 keys
		}
		list = append(list, dumpedCommand{strings.TrimPrefix(fmt.Sprintf("%T", cmd), "*entry."), cmd})
	}
	return list, nil
}

// Line formats the record as one line of text: its position, its kind, and for an entry its batches
// with the kinds of their commands.
func (d *Record) Line() string {
	var s strings.Builder
	fmt.Fprintf(&s, "segment %d offset %d: %s group %d index %d term %d", d.Segment, d.Offset, d.Kind, d.Group, d.Index, d.Term)
	if d.Vote != 0 {
		fmt.Fprintf(&s, " vote %d", d.Vote)
	}
	if d.Type != "" {
		fmt.Fprintf(&s, " %s %d bytes", d.Type, d.bytes)
	}
	if d.Stamp != 0 {
		s.WriteString(" " + console.Time(d.Stamp))
	}
	if x := d.Replays; x != nil {
		fmt.Fprintf(&s, " | replays %s index %d term %d", x.Source, x.Index, x.Term)
	}
	for _, b := range d.Batches {
		fmt.Fprintf(&s, " | node %d incarnation %d seq %d:%s", b.Node, b.Incarnation, b.Seq, runs(b.Commands))
	}
	if d.Error != "" {
		s.WriteString(" | ERROR " + d.Error)
	}
	return s.String()
}

// runs lists the kinds of the commands in order, with a count for consecutive repeats, as in "
// Publish*3 Settle".
func runs(commands []dumpedCommand) string {
	var s strings.Builder
	for i := 0; i < len(commands); {
		n := 1
		for i+n < len(commands) && commands[i+n].Kind == commands[i].Kind {
			n++
		}
		s.WriteString(" " + commands[i].Kind)
		if n > 1 {
			fmt.Fprintf(&s, "*%d", n)
		}
		i += n
	}
	return s.String()
}
