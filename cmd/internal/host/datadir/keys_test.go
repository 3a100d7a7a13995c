package datadir

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication/durable"
)

const secretFile, secretText = "rejoin.json", "a secret in clear"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// withKeys returns the options for opening a data directory with a key file that has these master
// keys. The zero Key is written as the line "none".
func withKeys(t *testing.T, keys ...atrest.Key) Program {
	p, text := Program{Version: "new", Level: entry.Level}, ""
	for _, k := range keys {
		if p.Keys.File = filepath.Join(t.TempDir(), "keys"); k.IsZero() {
			text += keyring.Off + "\n"
		} else {
			text += keyring.Encode(k) + "\n"
		}
		check(t, os.WriteFile(p.Keys.File, []byte(text), 0o600))
	}
	return p
}

// begin opens a directory as a node does.
func begin(t *testing.T, path string, p Program) *Dir {
	t.Helper()
	d, err := Open(nil, path, p)
	check(t, err)
	check(t, errors.Join(d.PrepareToWrite(), d.Claim(Identity{NodeID: 1, Groups: 1})))
	return d
}

func contents(t *testing.T, path string) map[string]string {
	all := map[string]string{}
	check(t, filepath.WalkDir(path, func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			text, _ := os.ReadFile(name)
			all[strings.TrimPrefix(name, path+"/")] = string(text)
		}
		return err
	}))
	return all
}

func TestAMissingOrWrongKeyIsNamedAndNothingChanges(t *testing.T) {
	path := t.TempDir()
	key := atrest.NewKey()
	other := atrest.NewKey()
	d := begin(t, path, withKeys(t, key))
	check(t, errors.Join(d.Replace(secretFile, []byte(secretText)), d.Close()))
	before := contents(t, path)
	for _, p := range []Program{
		withKeys(t), withKeys(t, other), withKeys(t, atrest.Key{}), {Keys: keyring.Source{File: path + "/missing"}},
		{Keys: keyring.Source{Command: "false"}},
	} {
		_, err := Open(nil, path, p)
		wantError(t, err, "is encrypted with key "+key.ID.String(), "--encryption-key-")
		if !errors.As(err, new(keyring.Error)) ||
			!maps.Equal(before, contents(t, path)) {
			t.Errorf("%v is no keyring.Error, or the directory has changed", err)
		}
	}
	check(t, os.Remove(filepath.Join(path, KeyringFile+durable.CopySuffix)))
	check(t, os.WriteFile(filepath.Join(path, KeyringFile), []byte("{"), 0o600))
	_, err := Open(nil, path, withKeys(t, key))
	wantError(t, err, KeyringFile, "restore that file")
	check(t, os.Remove(filepath.Join(path, KeyringFile)))
	for _, p := range []Program{withKeys(t), withKeys(t, key)} {
		_, err = Open(nil, path, p)
		wantError(t, err, secretFile, KeyringFile+" is missing")
	}
}

func TestEncryptionIsTurnedOnRotatedAndTurnedOff(t *testing.T) {
	path := t.TempDir()
	first := atrest.NewKey()
	second := atrest.NewKey()
	d := begin(t, path, withKeys(t))
	check(t, errors.Join(d.Replace(secretFile, []byte(secretText)),
		os.WriteFile(d.Path("ca.pem"), []byte("the operator's"), 0o600), d.Close()))
	for i, step := range []struct {
		keys          []atrest.Key
		format        int
		plain, ringed bool
	}{
		{[]atrest.Key{{}}, Format, true, false},
		{[]atrest.Key{first}, FormatEncrypted, false, true},
		{[]atrest.Key{second, first}, FormatEncrypted, false, true},
		{[]atrest.Key{second}, FormatEncrypted, false, true},
		{[]atrest.Key{{}, second}, FormatEncrypted, true, true},
		{nil, Format, true, false},
	} {
		check(t, os.WriteFile(filepath.Join(path, ".rewrite-1"), []byte("of a crash"), 0o600))
		d := begin(t, path, withKeys(t, step.keys...))
		files, err := d.Files()
		check(t, err)
		if len(files) != 2 { // the file and its copy
			t.Fatalf("step %d: %d files follow the keys", i, len(files))
		}
		for _, f := range files {
			if fs := d.Encrypting(); fs != nil {
				check(t, fs.Rewrite(f.Paths[0], func(int64) error { return nil }))
			}
		}
		text, err := d.ReadFile(secretFile)
		check(t, errors.Join(err, d.Close()))
		all := contents(t, path)
		if string(text) != secretText || (all[secretFile] == secretText) != step.plain || d.Identity().Format != step.format ||
			(all[KeyringFile] != "") != step.ringed || !strings.Contains(all[IdentityFile], `"format"`) || all[".rewrite-1"] != "" {
			t.Errorf("step %d: %q", i, all)
		}
	}
}

func TestDataThatWasSetAsideSharesTheKeyring(t *testing.T) {
	path, p := t.TempDir(), withKeys(t, atrest.NewKey())
	d := begin(t, path, p)
	check(t, errors.Join(d.Replace(secretFile, []byte(secretText)), d.SetAside(FormerDir+"/old", []string{secretFile}), d.Close()))
	former, err := OpenUsed(nil, filepath.Join(path, FormerDir, "old"), p)
	check(t, err)
	defer former.Close()
	if text, err := former.ReadFile(secretFile); err != nil || string(text) != secretText {
		t.Errorf("%q, %v", text, err)
	}
}

// The test fails each file system call of a key rotation in turn. A file that is written afterwards
// must still be readable after a power loss.
func TestNoFaultOfARotationLosesAKey(t *testing.T) {
	first, second := atrest.NewKey(), atrest.NewKey()
	for nth, reached := int64(1), true; reached; nth++ {
		disk, path := pagecache.New(uint64(nth)), t.TempDir() // the lock is a real file
		d, err := Open(disk, path, withKeys(t, first))
		check(t, err)
		check(t, errors.Join(d.PrepareToWrite(), d.Claim(Identity{NodeID: 1, Groups: 1}), d.Replace(secretFile, []byte(secretText))))
		var calls atomic.Int64
		disk.FailWith(func(errorfs.Op) error {
			if calls.Add(1) == nth {
				return syscall.EIO
			}
			return nil
		})
		restart := withKeys(t, second, first)
		if d.UseKeys(keyring.Masters{Keys: []atrest.Key{second, first}}) == nil {
			restart = withKeys(t, second)
		}
		reached = calls.Swap(nth) >= nth
		_ = d.Replace(secretFile, []byte(secretText)) // the disk may be read-only now
		check(t, d.Close())
		d, err = Open(disk.Cut(), path, restart)
		check(t, err)
		if text, err := d.ReadFile(secretFile); err != nil || string(text) != secretText {
			t.Errorf("call %d fails: %q, %v", nth, text, err)
		}
		check(t, d.Close())
	}
}
