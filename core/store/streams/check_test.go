package streams

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/internal/atrest"
)

func unpaced(int) error { return nil }

// loadFrom opens the saved streams through another file system.
func (r *rig) loadFrom(fs vfs.FS) {
	r.set = New(fs, "data/streams", func() {})
	for _, k := range slices.Sorted(maps.Keys(r.rows)) {
		r.must(r.set.Load([]byte(k), []byte(r.rows[k])))
	}
	r.must(r.set.Loaded())
}

func TestAnOpenEncryptedFileGetsItsNameAndHeaderBackWithoutAnotherReplica(t *testing.T) {
	for lost, fault := range map[string]func(r *rig){
		"name": func(r *rig) { r.must(r.fs.Remove(r.path(0))) },
		"header": func(r *rig) {
			raw, err := r.fs.OpenReadWrite(r.path(0), category)
			r.must(err)
			_, err = raw.WriteAt([]byte("damage"), 20)
			r.must(errors.Join(err, raw.Close()))
		},
	} {
		t.Run(lost, func(t *testing.T) {
			r, key := newRig(t), atrest.NewKey()
			r.loadFrom(atrest.New(r.fs, key))
			for offset := range uint64(100) {
				r.add(1, offset, int64(offset/7), false)
				if offset == 50 {
					r.must(r.set.Flush())
					fault(r)
					r.must(r.set.Check(unpaced))
				}
			}
			r.save()
			r.loadFrom(atrest.New(r.fs.CrashClone(vfs.CrashCloneCfg{}), key))
			r.must(r.set.Expect(1, [][2]uint64{{0, 100}}))
			r.must(r.set.Check(unpaced))
			if missing := r.set.Missing(); len(missing) > 0 {
				t.Fatalf("these messages are lost: %+v", missing)
			}
			r.readAll(newRig(t), 0, 100)
		})
	}
}

func TestTheCheckReportsAnUnreadableFileAndContinuesWithTheNext(t *testing.T) {
	for _, kind := range []errorfs.OpKind{errorfs.OpOpen, errorfs.OpFileReadAt} {
		r := source(t, 1500)
		var unreadable string
		r.loadFrom(errorfs.Wrap(r.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == kind && op.Path == unreadable {
				return errorfs.ErrInjected
			}
			return nil
		})))
		unreadable = r.path(500)
		r.must(r.fs.Remove(r.path(1000)))
		if err := r.set.Check(unpaced); !errors.Is(err, errorfs.ErrInjected) {
			t.Errorf("operation %v: the check returned %v", kind, err)
		}
		if gaps := r.set.Stream(1).gaps; len(gaps) != 1 || gaps[0].from != 1000 {
			t.Errorf("operation %v: gaps %+v, want only the removed file", kind, gaps)
		}
	}
}
