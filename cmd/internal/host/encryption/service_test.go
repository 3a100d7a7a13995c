package encryption

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/replay"
)

const tableText = "the content of a table"

// rig is a running encryption service. Its directory has one unencrypted table file, with a hard
// link to it in a copy of the store.
type rig struct {
	*Service
	t     *testing.T
	spare atomic.Int64
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newRig(t *testing.T, first atrest.Key) *rig {
	r, keys := &rig{t: t}, keyring.Source{File: filepath.Join(t.TempDir(), "keys")}
	r.spare.Store(1 << 30)
	must(t, os.WriteFile(keys.File, []byte(keyring.Encode(first)), 0o600))
	d, err := datadir.Open(nil, t.TempDir(), datadir.Program{Keys: keys})
	must(t, err)
	must(t, d.PrepareToWrite(), os.Mkdir(d.Path("store"), 0o700), os.MkdirAll(d.Path("images", "1"), 0o700),
		os.WriteFile(d.Path("store", "1.sst"), []byte(tableText), 0o600), os.Link(d.Path("store", "1.sst"), d.Path("images", "1", "1.sst")))
	r.Service = New(Options{Dir: d, Keys: keys, Spare: r.spare.Load, Logger: slog.New(slog.DiscardHandler)})
	ctx, stop := context.WithCancel(t.Context())
	go r.Run(ctx)
	go r.WatchKeys(ctx)
	t.Cleanup(func() {
		stop()
		synctest.Wait()
		_ = d.Close()
	})
	return r
}

// setKeys writes lines to the key file, waits until the service has had time to notice them, and
// returns its status.
func (r *rig) setKeys(lines ...string) api.NodeEncryption {
	synctest.Wait()
	must(r.t, os.WriteFile(r.o.Keys.File, []byte(strings.Join(lines, "\n")), 0o600))
	time.Sleep(2 * pendingInterval)
	return r.Last()
}

func (r *rig) rewriteAll() api.NodeEncryption {
	for r.BeginRewrite(); r.Last().Rewriting; {
		time.Sleep(passPause)
	}
	return r.Last()
}

func TestARewriteKeepsHardLinksAndRespectsTheDiskAlarm(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		r, size := newRig(t, atrest.NewKey()), int64(len(tableText))
		r.spare.Store(size - 1)
		if n := r.rewriteAll(); !strings.Contains(n.RewriteError, "free some space") || n.PlainBytes != size {
			t.Errorf("on a full disk: %+v", n)
		}
		r.spare.Store(size)
		n := r.rewriteAll()
		table, err1 := os.Stat(r.o.Dir.Path("store", "1.sst"))
		link, err2 := os.Stat(r.o.Dir.Path("images", "1", "1.sst"))
		must(t, err1, err2)
		if !os.SameFile(table, link) || n.PlainBytes != 0 || n.RewrittenBytes != size || n.RewriteError != "" {
			t.Errorf("linked %v: %+v", os.SameFile(table, link), n)
		}
	})
}

func TestTheStatusSaysWhichKeysAreNeeded(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		a, b := atrest.NewKey(), atrest.NewKey()
		r := newRig(t, a)
		size := r.rewriteAll().EncryptedBytes
		want := func(n api.NodeEncryption, current, keyError string, pending int64, keys ...api.EncryptionKey) {
			t.Helper()
			if n.Key != current || n.PendingBytes != pending || !slices.Equal(n.Keys, keys) ||
				!strings.Contains(n.KeyError, keyError) || (keyError == "" && n.KeyError != "") {
				t.Errorf("got %+v, want %+v", n, keys)
			}
		}
		key := func(k atrest.Key, bytes int64, needed bool) api.EncryptionKey {
			return api.EncryptionKey{ID: k.ID.String(), Bytes: bytes, Needed: needed}
		}
		idB := b.ID.String()
		lineA := keyring.Encode(a)
		lineB := keyring.Encode(b)
		want(r.setKeys(lineB, lineA), idB, "", size, key(b, 0, true), key(a, size, false))
		want(r.setKeys("half a key"), idB, "line 1 is not a key", size, key(b, 0, true), key(a, size, true))
		r.setKeys(lineB)
		want(r.rewriteAll(), idB, "", 0, key(b, size, true))
		want(r.setKeys(keyring.Off), "", "lacks key "+idB, size, key(b, size, true))
		r.setKeys(keyring.Off, lineB)
		want(r.rewriteAll(), "", "", 0, key(b, 0, false))
	})
}
