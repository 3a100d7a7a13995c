package log

import (
	"bytes"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/atrest/atresttest"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// The scenario of failEachCall recycles segments, repeats failed writes and rewrites torn tails,
// each of which could reuse a keystream.
func TestNoFailedCallLosesEntriesOrReusesAKeystreamOfAnEncryptedLog(t *testing.T) {
	key := atrest.NewKey()
	failEachCall(t, 1, func() func(vfs.FS) vfs.FS {
		ledger := atresttest.NewLedger(t.Errorf)
		return func(fs vfs.FS) vfs.FS { return atrest.New(ledger.Wrap(fs), key) }
	})
}

func TestALogLeavesNoPlainBytesOnceItHasFollowedANewKey(t *testing.T) {
	r := &walkRig{t: t, name: "rotation", disk: pagecache.New(1)}
	fs := atrest.New(atresttest.NewLedger(t.Errorf).Wrap(r.disk), atrest.Key{})
	r.wrap = func(vfs.FS) vfs.FS { return fs }
	if err := r.start(); err != nil || !r.append(40) || !r.reclaim() || !r.append(1) || r.log.Stats().SpareBytes == 0 {
		t.Fatalf("there is no recycled spare file: %v", err)
	}
	key := atrest.NewKey()
	fs.Use(key)
	r.log.followKey()
	if !r.append(2) {
		t.Fatal("the log has failed")
	}
	names, _ := r.disk.List(r.log.o.Dir)
	for _, name := range names {
		if err := fs.Rewrite(r.log.path(name), func(int64) error { return nil }); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		f, err := r.disk.Open(r.log.path(name))
		if err != nil {
			t.Fatal(err)
		}
		raw, _ := io.ReadAll(f)
		for i := range r.last {
			if bytes.Contains(raw, testData(1, i+1, 4, entryBytes)[:64]) {
				t.Errorf("%s has entry %d in clear", name, i+1)
			}
		}
	}
	if !r.read() || !r.reclaim() || !r.append(30) { // the log must keep working on the rewritten files
		t.Error("the log cannot be read or written after the rewrite")
	}
	r.wrap = func(disk vfs.FS) vfs.FS { return atrest.New(disk, key) }
	r.validate()
}
