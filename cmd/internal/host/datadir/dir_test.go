package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication/durable"
)

// tested is the program version and feature level with which the tests open data directories.
var tested = Program{Version: "0.2.0", Level: entry.Level}

func openDir(t *testing.T, path string) *Dir {
	t.Helper()
	d, err := Open(nil, path, tested)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// claimed creates a data directory for node 2 with three groups, closes it and returns its path.
func claimed(t *testing.T, clusterID string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "data")
	d := openDir(t, path)
	if err := d.Claim(Identity{NodeID: 2, Groups: 3, ClusterID: clusterID}); err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

// wantError checks that err contains all the given texts.
func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want one with %q", parts)
	}
	for _, p := range parts {
		if !strings.Contains(err.Error(), p) {
			t.Errorf("error %q does not say %q", err, p)
		}
	}
}

func TestASecondProcessIsRefused(t *testing.T) {
	path := t.TempDir()
	openDir(t, path)
	_, err := Open(nil, path, tested)
	wantError(t, err, path, "in use by another process")
}

func TestTheDirectoryRecordsItsNode(t *testing.T) {
	d := openDir(t, claimed(t, "c1"))
	if got, want := d.Identity(),
		(Identity{
			Format: 1, NodeID: 2, Groups: 3, ClusterID: "c1", Version: tested.Version, Made: tested.Version,
			ReadsCookie: true, GuardsPeers: true,
		}); got != want {
		t.Errorf("identity %+v, want %+v", got, want)
	}
	if err := d.Claim(Identity{NodeID: 2, Groups: 3}); err != nil {
		t.Errorf("its own node is refused: %v", err)
	}
}

func TestAnotherNodesDirectoryIsRefused(t *testing.T) {
	err := openDir(t, claimed(t, "")).Claim(Identity{NodeID: 1, Groups: 3})
	wantError(t, err, "belongs to node 2", "--node-id 2")
}

func TestAnotherNumberOfGroupsIsRefused(t *testing.T) {
	err := openDir(t, claimed(t, "")).Claim(Identity{NodeID: 2, Groups: 4})
	wantError(t, err, "--groups 3", "cannot be changed")
}

func TestTheClusterIDIsLearntOnceAndNeverChanges(t *testing.T) {
	path := claimed(t, "")
	d := openDir(t, path)
	if err := d.SetClusterID("c1"); err != nil {
		t.Fatal(err)
	}
	wantError(t, d.SetClusterID("c2"), "belongs to cluster c1")
	_ = d.Close()
	if got := openDir(t, path).Identity().ClusterID; got != "c1" {
		t.Errorf("cluster id %q after opening again, want c1", got)
	}
}

func TestADamagedIdentityIsRefused(t *testing.T) {
	path := claimed(t, "")
	if err := os.WriteFile(filepath.Join(path, IdentityFile), []byte(`{"for`), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := Open(nil, path, tested)
	wantError(t, err, IdentityFile, "damaged")
}

// A log without an identity must not be claimed, or two nodes could vote with the same log.
func TestALogWithoutAnIdentityIsRefused(t *testing.T) {
	path := claimed(t, "")
	if err := os.Mkdir(filepath.Join(path, LogDir), 0o700); err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(path, IdentityFile)
	if err := errors.Join(os.Remove(name), os.Remove(name+durable.CopySuffix)); err != nil {
		t.Fatal(err)
	}
	_, err := Open(nil, path, tested)
	wantError(t, err, "has a log but no "+IdentityFile)
}

func TestTheDirectorysFilesSurviveAPowerCut(t *testing.T) {
	mem := vfs.NewCrashableMem()
	d := &Dir{fs: mem, path: "/a/b/data"}
	if err := durable.MakeDir(mem, d.path, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"one", "two"} {
		if err := d.Replace("file", []byte(text)); err != nil {
			t.Fatal(err)
		}
		after := &Dir{fs: mem.CrashClone(vfs.CrashCloneCfg{}), path: d.path}
		if got, err := after.ReadFile("file"); string(got) != text {
			t.Errorf("after the power cut the file has %q, %v, want %q", got, err, text)
		}
	}
	if err := d.Remove("file"); err != nil {
		t.Fatal(err)
	}
	after := &Dir{fs: mem.CrashClone(vfs.CrashCloneCfg{}), path: d.path}
	if _, err := after.ReadFile("file"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("what was removed is there again: %v", err)
	}
}

func TestAnUnwritableDirectoryIsNamedWithItsRemedy(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := Open(nil, filepath.Join(file, "data"), tested)
	wantError(t, err, "data directory "+file, "choose another with --data")
	wantError(t, unusable("/x", &os.PathError{Op: "mkdir", Path: "/x", Err: syscall.EACCES}),
		"permission denied", fmt.Sprintf("user id %d", os.Getuid()), "--data")
}

// The directory records the version that last started in it, even after a downgrade.
func TestTheDirectoryRecordsTheVersionThatLastOpenedIt(t *testing.T) {
	path := claimed(t, "")
	for _, version := range []string{"0.4.0", "0.3.0"} {
		d, err := Open(nil, path, Program{Version: version, Level: entry.Level})
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Claim(Identity{NodeID: 2, Groups: 3}); err != nil {
			t.Fatal(err)
		}
		_ = d.Close()
		if got := openDir(t, path); got.Identity().Version != version {
			t.Errorf("it says %q, want %q", got.Identity().Version, version)
		} else {
			_ = got.Close()
		}
	}
	patchIdentity(t, path, "version", "")
	patchIdentity(t, path, "format", 3)
	_, err := Open(nil, path, tested)
	wantError(t, err, "written by a newer version (format 3)", "start the version that wrote it")
}

// patchIdentity sets a field of the identity file.
func patchIdentity(t *testing.T, path, field string, value any) {
	t.Helper()
	d, fields := &Dir{fs: vfs.Default, path: path}, map[string]any{}
	b, err := d.ReadFile(IdentityFile)
	err = errors.Join(err, json.Unmarshal(b, &fields))
	fields[field] = value
	b, _ = json.Marshal(fields)
	if err := errors.Join(err, os.WriteFile(d.Path(IdentityFile), b, 0o600)); err != nil {
		t.Fatal(err)
	}
}
