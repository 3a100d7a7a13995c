package store

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Readers of messages take Emitted as proof that an entry is applied.
func TestEmittedNeverExceedsApplied(t *testing.T) {
	source, r := newSource(t), newRig(t, vfs.NewMem(), 12)
	index, term := source.g.Applied()
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"entries", func() { r.random(30, 50) }},
		{"a restart", func() {
			r.random(10, 50)
			r.reopen()
		}},
		{"a snapshot", func() {
			r.must(r.stage(source.stream()))
			r.must(r.g.Install(index, term))
		}},
		{"vacating at an earlier entry", func() { r.must(r.g.Vacate(1, 1)) }},
	} {
		step.do()
		applied, _ := r.g.Applied()
		if emitted := r.g.Emitted(); emitted > applied {
			t.Fatalf("after %s, entry %d is emitted and only %d is applied", step.name, emitted, applied)
		}
		r.g.Round()
		if r.g.Emitted() != applied {
			t.Fatalf("after %s and a round, entry %d is emitted, want %d", step.name, r.g.Emitted(), applied)
		}
	}
}
