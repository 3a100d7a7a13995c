package node

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/entry"
)

// A node refuses data in a newer format with an error that identifies it, and changes nothing on
// disk.
func TestDataOfANewerVersionIsRefusedAndLeftUnchanged(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	o := options(t, c)
	o.Version = "0.4.0"
	n := startWith(t, o)
	ready(t, n)
	stop(t, n)
	state := func(name string, at int) func(t *testing.T, data string) {
		return func(t *testing.T, data string) { patchState(t, filepath.Join(data, datadir.StoreDir), name, at) }
	}
	for _, x := range []struct {
		what, want string
		make       func(t *testing.T, data string)
	}{
		{"folder", "(format 3); this is 0.2.0 and reads up to 2", func(t *testing.T, data string) { patchIdentity(t, data, "format", 3) }},
		{"level", fmt.Sprintf("(feature level %d); this is 0.2.0 and reads up to %d", entry.Level+2, entry.Level),
			func(t *testing.T, data string) {
				patchIdentity(t, data, "level", entry.Level+2)
			}},
		{"log", "the log in data directory", patchLog},
		{"store", "the store in data directory", state("state", 0)},
		{"snapshot", "the store in data directory", state("staged", 0)},
		{"membership", "the membership in data directory", state("state", 34)},
		{"Pebble", "the files of the store in data directory", patchPebble},
	} {
		t.Run(x.what, func(t *testing.T) {
			o := options(t, c)
			o.Version, o.Config.Data = "0.2.0", filepath.Join(t.TempDir(), "data")
			copyFolder(t, c.Data, o.Config.Data)
			x.make(t, o.Config.Data)
			before := contents(t, o.Config.Data)
			_, err := Start(context.Background(), o)
			wantError(t, err, x.want, o.Config.Data, "written by 0.4.0", "this is 0.2.0", "start 0.4.0 or later")
			if !maps.Equal(contents(t, o.Config.Data), before) {
				t.Error("the folder has changed")
			}
		})
	}
}

func patchIdentity(t *testing.T, data, field string, value any) {
	t.Helper()
	name := filepath.Join(data, datadir.IdentityFile)
	b, err := os.ReadFile(name)
	all := map[string]any{}
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	all[field] = value
	if err == nil {
		b, err = json.Marshal(all)
	}
	if err == nil {
		err = os.WriteFile(name, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// patchLog gives the newest segment another format.
func patchLog(t *testing.T, data string) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(data, datadir.LogDir, "*.seg"))
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	f, err := os.OpenFile(names[len(names)-1], os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{0, 0, 0, 0, 3}, 0); err != nil { // with its old checksum, the header would count as damaged
		t.Fatal(err)
	}
}

// patchState changes the byte at an offset of a stored metadata value of group 0. Byte 0 is the
// format.
func patchState(t *testing.T, store, name string, at int) {
	t.Helper()
	p, err := pebble.Open(store, &pebble.Options{FormatMajorVersion: pebble.FormatNewest, Logger: quietly{}})
	if err != nil {
		t.Fatal(err)
	}
	key := append(make([]byte, 8), 'm')
	old, closer, err := p.Get(append(key, "state"...))
	if err != nil {
		t.Fatal(err)
	}
	b := append([]byte{}, old...)
	_ = closer.Close()
	b[at] = 3
	if err := p.Set(append(key, name...), b, pebble.Sync); err != nil {
		t.Fatal(err)
	}
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
}

// quietly is a Pebble logger that discards everything.
type quietly struct{}

func (quietly) Infof(string, ...any)      {}
func (quietly) Errorf(string, ...any)     {}
func (quietly) Fatalf(f string, a ...any) { panic(fmt.Sprintf(f, a...)) }

// patchPebble makes the store look as if a newer version of Pebble had written it.
func patchPebble(t *testing.T, data string) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(data, datadir.StoreDir, "marker.format-version.*"))
	if err != nil || len(names) != 1 {
		t.Fatal(names, err)
	}
	if err := os.Rename(names[0], strings.TrimSuffix(names[0], filepath.Ext(names[0]))+".999"); err != nil {
		t.Fatal(err)
	}
}

// copyFolder copies a data directory, but only the beginning of each log segment.
func copyFolder(t *testing.T, from, to string) {
	t.Helper()
	eachFile(t, from, func(path string, f io.Reader) {
		b, err := io.ReadAll(io.LimitReader(f, 64<<10))
		if err == nil {
			err = os.MkdirAll(filepath.Dir(filepath.Join(to, path)), 0o700)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(to, path), b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}

// contents returns the hash of each file in a directory.
func contents(t *testing.T, dir string) map[string][32]byte {
	t.Helper()
	all := map[string][32]byte{}
	eachFile(t, dir, func(path string, f io.Reader) {
		b, err := io.ReadAll(f)
		if err != nil {
			t.Fatal(err)
		}
		all[path] = sha256.Sum256(b)
	})
	return all
}

func eachFile(t *testing.T, dir string, visit func(path string, f io.Reader)) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		path, err = filepath.Rel(dir, path)
		visit(path, f)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
