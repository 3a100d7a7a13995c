package store

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/replay"
)

func TestARepairEndsWhilePebbleRepeatsAFailingCompaction(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r := &rig{t: t, fs: vfs.NewMem(), log: newToyLog(), rng: newRNG(1)}
		r.open(Options{})
		defer r.close()
		d := r.g.db
		writeTable := func(value []byte) {
			if err := errors.Join(pebbleOf(d).Set([]byte("a key of no group"), value, pebble.NoSync), d.flush()); err != nil {
				t.Fatal(err)
			}
		}
		bad := r.content(64 << 10)
		writeTable(bad)
		files := corrupt(t, r.fs, "store", bad[1000:1040])
		for range 30 { // more tables than level 0 may have
			writeTable(nil)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := d.Repair(ctx, r.fs.PathJoin("store", files[0]), nil); !errors.Is(err, damage.ErrUnusable) {
			t.Errorf("the repair ends with %v", err)
		}
	})
}
