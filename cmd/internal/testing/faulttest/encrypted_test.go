package faulttest

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/atrest/atresttest"
)

// rotation encrypts a test's disks, including the copies made at power cuts. On the first disk it
// keeps changing the key and rewriting all files.
type rotation struct {
	ledger    *atresttest.Ledger
	first     chan *atrest.FS
	rewritten atomic.Int64

	mu   sync.Mutex
	keys []atrest.Key
}

func (r *rotation) wrap(disk vfs.FS) vfs.FS {
	r.mu.Lock()
	defer r.mu.Unlock()
	fs := atrest.New(r.ledger.Wrap(disk), r.keys[len(r.keys)-1], r.keys...)
	select {
	case r.first <- fs:
	default:
	}
	return fs
}

// run keeps changing the encryption key until ctx ends, and returns the unexpected errors. Its
// pause only leaves CPU time for the node.
func (r *rotation) run(ctx context.Context) (errs error) {
	for fs := <-r.first; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		r.mu.Lock()
		r.keys = append(r.keys, atrest.NewKey())
		fs.Use(r.keys[len(r.keys)-1])
		r.mu.Unlock()
		for _, dir := range []string{logDir, storeDir} {
			names, _ := fs.List(dir) // it may not exist yet
			for _, name := range slices.DeleteFunc(names, func(name string) bool { return name == "LOCK" }) {
				err := fs.Rewrite(dir+"/"+name, func(int64) error {
					r.rewritten.Add(1)
					return nil
				})
				if !errors.Is(err, atrest.ErrBusy) && !errors.Is(err, os.ErrNotExist) {
					errs = errors.Join(errs, err)
				}
			}
		}
	}
	return errs
}

func TestPowerLossAtAnySyncOfAnEncryptedNodeDuringRotationLosesNothingPromised(t *testing.T) {
	eachSeed(t, 1, func(t *testing.T, ctx context.Context, seed uint64) error {
		r := &rotation{ledger: atresttest.NewLedger(t.Errorf), first: make(chan *atrest.FS, 1), keys: []atrest.Key{atrest.NewKey()}}
		rotating, stop := context.WithCancel(ctx)
		ended := make(chan error)
		go func() { ended <- r.run(rotating) }()
		c := newCluster(t, 1, nil)
		c.wrap = r.wrap
		images, err := c.cutRun(ctx, seed, pace{100, 60}, 40, new(atomic.Int64))
		stop()
		if err = errors.Join(err, <-ended); err == nil && r.rewritten.Load() == 0 {
			err = errors.New("no file was rewritten")
		}
		for i, img := range images {
			if err == nil {
				err = survives(t, img, uint64(max(0, i%4-2)*i))
			}
		}
		return err
	})
}
