package coretest

import (
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// The clusters' UUIDs in tests with a standby.
const (
	SourceCluster  = "source"
	StandbyCluster = "standby"
	RewoundCluster = "rewound" // the former primary, after it has rejoined as a standby
)

// Standby is a group of a standby cluster. It applies its primary's entries and its own.
type Standby struct {
	t       TB
	Machine *core.Machine
	Index   uint64 // the last index of its own log
	Stamp   int64  // of the next entry of its own, Unix ms
	*ownLog
}

// ownLog holds the standby's log entries. It is behind a pointer so that a Standby is comparable,
// as it was in 0.1.0.
type ownLog struct{ entries map[uint64][]byte }

// NewStandby returns the standby of an empty primary.
func NewStandby(t TB) *Standby { return newStandby(t, core.New) }

func newStandby(t TB, make func(group uint64) *core.Machine) *Standby {
	s := &Standby{t: t, Machine: make(1), Index: 7, ownLog: &ownLog{map[uint64][]byte{}}}
	s.Own(&entry.LinkAttach{Cluster: StandbyCluster, Source: SourceCluster, Position: entry.Origin(),
		Fingerprint: core.EmptyFingerprint()})
	return s
}

// Own applies control commands as an entry that the standby itself wrote, not one replayed from the
// primary.
func (s *Standby) Own(cmds ...entry.Command) []core.Effect {
	return s.Apply(Entry(s.Stamp, entry.Batch{Commands: encode(cmds)}))
}

// Apply applies an entry of its log.
func (s *Standby) Apply(data []byte) []core.Effect {
	s.t.Helper()
	s.Index++
	s.entries[s.Index] = data
	fx := core.Effects{}
	if err := s.Machine.Apply(s.Index, data, &fx); err != nil {
		s.t.Fatal(err)
	}
	return fx.List
}

// Envelope wraps the primary's next entry, with the primary's fingerprint after it (0 for none).
func (s *Standby) Envelope(inner []byte, fingerprint uint64) *entry.Replay {
	l := s.Machine.Link()
	return &entry.Replay{Source: l.Source, Generation: l.SourceGeneration, Group: s.Machine.Group(),
		Position: l.Position.Next(1, inner), Fingerprint: fingerprint, Inner: inner}
}

// Follow replays the primary's next entry. It checks that there are no effects, that the standby
// reaches the given fingerprint, and that its local state is unchanged.
func (s *Standby) Follow(inner []byte, fingerprint uint64) {
	s.t.Helper()
	own := s.Machine.Link()
	x := s.Envelope(inner, fingerprint)
	if fx := s.Apply(entry.AppendReplay(nil, x)); len(fx) > 0 {
		s.t.Fatalf("entry %d of the source has effects on the standby: %+v", x.Position.Index, fx)
	}
	l := s.Machine.Link()
	if got := s.Machine.Fingerprint(); l.Position != x.Position || l.Diverged != 0 || got != fingerprint {
		s.t.Fatalf("after entry %d of the source the standby is at %d with fingerprint %x, not %x (diverged %d)",
			x.Position.Index, l.Position.Index, got, fingerprint, l.Diverged)
	}
	own.Position = l.Position
	own.Stamp = l.Stamp
	own.SourceFence = l.SourceFence
	own.Rewound = l.Rewound
	own.SourceGuard = l.SourceGuard
	if l.Generation.Cluster == l.Source { // the primary was revived
		own.Generation = l.Generation
	}
	if l != own {
		s.t.Fatalf("entry %d of the source has made of the standby's own facts %+v, which were %+v", x.Position.Index, l, own)
	}
	if want := s.Machine.Recompute(); want != fingerprint {
		s.t.Fatalf("entry %d of the source: the standby's fingerprint is kept up wrongly", x.Position.Index)
	}
}
