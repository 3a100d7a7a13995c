package streams

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/atrest/atresttest"
)

// After a crash the same offsets are written again, in other blocks. A node also fetches the
// messages that it lacks, its key changes, and its files are damaged.
func TestEncryptedStreamsReuseNoKeystream(t *testing.T) {
	const fetched, total = 600, 2000
	from := source(t, total)
	for seed := range uint64(8) {
		r := newRig(t)
		rng := rand.New(rand.NewPCG(seed, 0))
		ledger := atresttest.NewLedger(t.Errorf)
		keys := []atrest.Key{{}}
		var fs *atrest.FS
		saved := uint64(fetched)
		restart := func() {
			r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * rng.IntN(3), RNG: rng})
			fs = atrest.New(ledger.Wrap(r.fs), keys[len(keys)-1], keys...)
			r.loadFrom(fs)
			r.must(r.set.Expect(1, [][2]uint64{{0, saved}}))
		}
		restart()
		for next := saved; next < total; {
			switch op := rng.IntN(200); {
			case op == 0:
				restart()
				next = saved
			case op == 1:
				keys = append(keys, atrest.NewKey())
				fs.Use(keys[len(keys)-1])
			case op < 6:
				r.save()
				saved = next
			case op < 10:
				r.fetch(from, 2000)
			case op < 30:
				r.must(r.set.Flush())
			default:
				r.add(1, next, int64(next/7), false)
				next++
			}
		}
		r.save()
		r.readAll(from, 0, total)
		r.save()
		saved = total
		for _, at := range []int64{20, 400} { // a header, and a block
			restart()
			x := r.set.Stream(1)
			for _, f := range x.files {
				if raw, err := r.fs.OpenReadWrite(x.path(f), category); err == nil && f.bytes > at && rng.IntN(3) == 0 {
					_, err = raw.WriteAt([]byte("damage"), at)
					r.must(errors.Join(err, raw.Close()))
				}
			}
			r.readAll(from, 0, total)
			r.save()
		}
		if ledger.Keys() < 5 {
			t.Errorf("seed %d: only %d files were encrypted", seed, ledger.Keys())
		}
	}
}

func TestAnEncryptedFileWithoutARowIsReplaced(t *testing.T) {
	key, from := atrest.NewKey(), source(t, 10)
	for _, write := range []func(r *rig){
		func(r *rig) {
			r.add(1, 0, 0, false)
			r.must(r.set.Flush())
		},
		func(r *rig) {
			r.must(r.set.Expect(1, [][2]uint64{{0, 1}}))
			r.fetch(from, 1000)
		},
	} {
		r, ledger := newRig(t), atresttest.NewLedger(t.Errorf)
		for range 2 { // without Loaded the first file stays
			r.set = New(atrest.New(ledger.Wrap(r.fs), key), "data/streams", func() {})
			write(r)
			r.readAll(from, 0, 1)
		}
	}
}
