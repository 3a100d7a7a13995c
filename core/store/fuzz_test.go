package store

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FuzzSnapshot reads arbitrary bytes as a snapshot, both unchanged and with a corrected checksum.
// They must be refused, or yield rows that load.
func FuzzSnapshot(f *testing.F) {
	source := newRig(f, vfs.NewMem(), 1)
	source.random(20, 30)
	stream := source.stream()
	f.Add(stream)
	f.Add(stream[:len(stream)/2])
	f.Add([]byte(streamMagic))
	r := newRig(f, vfs.NewMem(), 2)
	f.Fuzz(func(t *testing.T, b []byte) {
		r.t = t
		fits := r.decodes(b)
		if len(b) >= 8 {
			b = reseal(bytes.Clone(b))
			fits = r.decodes(b)
		}
		if !fits {
			return
		}
		fresh := newRig(t, vfs.NewMem(), 3)
		index, term, _, err := fresh.g.Stage(t.Context(), bytes.NewReader(b))
		r.must(err)
		r.must(fresh.g.Install(index, term))
		if index > 0 && !r.decodes(fresh.stream()) {
			t.Error("the installed snapshot is written so that it cannot be read")
		}
	})
}

// decodes reads a snapshot without keeping it.
func (r *rig) decodes(b []byte) bool {
	r.t.Helper()
	s := &stager{g: r.g, out: bulk{db: r.db, b: pebbleOf(r.db).NewBatch()}}
	defer s.out.close()
	_, err := s.read(context.Background(), bytes.NewReader(b))
	if err != nil && !errors.Is(err, ErrSnapshot) {
		r.t.Fatal(err)
	}
	return err == nil
}
