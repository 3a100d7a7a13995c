package store

import (
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestPowerLossWhileAStoreIsOpenedLeavesOneThatOpens(t *testing.T) {
	mem := vfs.NewCrashableMem()
	log := newToyLog()
	for _, store := range []string{"new", "old", "older"} {
		for i, left := range powerCutsOfALife(t, mem, log) {
			db, err := open(left, "store", Options{}, toyKind)
			if err != nil {
				t.Fatalf("a %s store, power cut %d: %v", store, i, err)
			}
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// powerCutsOfALife opens a store, writes a checkpoint and closes it. It returns the file systems
// that a power loss before each sync could leave, each with some of the unsynced directory entries.
func powerCutsOfALife(t *testing.T, mem *vfs.MemFS, log *toyLog) (left []*vfs.MemFS) {
	var mu sync.Mutex
	rng := newRNG(7)
	r := &rig{t: t, log: log, rng: newRNG(1), fs: errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpFileSync {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		for range 4 {
			left = append(left, mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng}))
		}
		return nil
	}))}
	r.open(Options{})
	r.random(10, 100)
	r.checkpoint()
	r.close()
	mu.Lock()
	defer mu.Unlock()
	return left
}
