package encrypted

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// Keys is a key file.
type Keys struct {
	Path  string
	Lines []string
	t     testing.TB
}

// NewKeys writes a file with one new key.
func NewKeys(t testing.TB) *Keys {
	k := &Keys{Path: filepath.Join(t.TempDir(), "keys"), t: t}
	k.Rotate()
	return k
}

// Args returns the flag that names the file.
func (k *Keys) Args() []string { return []string{"--encryption-key-file", k.Path} }

// Rotate puts a new key first.
func (k *Keys) Rotate() {
	var secret [32]byte
	_, _ = rand.Read(secret[:]) // it never fails
	k.Prepend(base64.StdEncoding.EncodeToString(secret[:]))
}

// Prepend inserts a line at the start of the key file.
func (k *Keys) Prepend(line string) { k.Write(slices.Insert(k.Lines, 0, line)...) }

// Write replaces the file atomically.
func (k *Keys) Write(lines ...string) {
	k.t.Helper()
	k.Lines = lines
	if err := errors.Join(os.WriteFile(k.Path+".new", []byte(strings.Join(lines, "\n")+"\n"), 0o600),
		os.Rename(k.Path+".new", k.Path)); err != nil {
		k.t.Fatal(err)
	}
}

// Run runs a binary, and returns its exit code and all its output.
func Run(t testing.TB, binary string, args ...string) (code int, output string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*harness.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// Succeed runs this version's binary, and fails the test unless it exits with 0.
func Succeed(t testing.TB, args ...string) string {
	t.Helper()
	code, output := Run(t, harness.Binary(t), args...)
	if code != 0 {
		t.Fatalf("%v exits with %d:\n%s", args, code, output)
	}
	return output
}

// At runs a subcommand against a node.
func At(t testing.TB, n *harness.Node, args ...string) string {
	t.Helper()
	return Succeed(t, append(args, "--admin-url", "http://"+n.Admin)...)
}

// Status is a node's row of /api/encryption.
type Status struct {
	State, Key string
	Encrypted  int64 `json:"encrypted_bytes"`
	Plain      int64 `json:"plain_bytes"`
	Pending    int64 `json:"pending_bytes"`
	Rewritten  int64 `json:"rewritten_bytes"`
	Rewriting  bool
	Keys       []struct {
		ID     string
		Bytes  int64
		Needed bool
	}
}

// StatusOf returns a node's own encryption status from /api/encryption.
func StatusOf(t testing.TB, n *harness.Node) Status {
	t.Helper()
	var all struct{ Nodes []Status }
	if err := n.Get(t.Context(), "/api/encryption", &all); err != nil || len(all.Nodes) < n.ID {
		t.Fatalf("%+v, %v", all, err)
	}
	return all.Nodes[n.ID-1]
}

const (
	magic       = "\x89USTDENC"
	headerBytes = 64
)

// File describes a non-empty regular file.
type File struct {
	Header string // determines the file's key; empty if the file is plain
	Sum    string // a checksum of the file's size and content
	Marked bool   // the file contains the marker
}

// Files reads all files below a directory, by their relative paths.
func Files(t testing.TB, dir, marker string) map[string]File {
	t.Helper()
	all := map[string]File{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		var f File
		if err == nil && e.Type().IsRegular() {
			f, err = read(path, []byte(marker))
		}
		if f.Sum != "" {
			all[strings.TrimPrefix(path, dir+"/")] = f
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func read(path string, marker []byte) (f File, err error) {
	in, err := os.Open(path)
	if err != nil {
		return f, err
	}
	defer in.Close()
	const chunkBytes = 256 << 10
	buf := make([]byte, chunkBytes+len(marker)) // successive reads overlap, so that no marker is split
	for at, sum := int64(0), uint32(0); ; at += chunkBytes {
		n, err := in.ReadAt(buf, at)
		if at == 0 && n >= headerBytes && bytes.HasPrefix(buf, []byte(magic)) {
			f.Header = string(buf[:headerBytes])
		}
		f.Marked = f.Marked || (len(marker) > 0 && bytes.Contains(buf[:n], marker))
		if sum = crc32.Update(sum, crc32.IEEETable, buf[:n]); n > 0 {
			f.Sum = fmt.Sprint(at+int64(n), " ", sum)
		}
		if errors.Is(err, io.EOF) {
			return f, nil
		} else if err != nil {
			return f, err
		}
	}
}

// WantOnlyCiphertext fails the test if a node's file contains the text marker, or is unencrypted
// (except node.json, keyring.json and their copies). It returns the files.
func WantOnlyCiphertext(t testing.TB, dir, marker string) map[string]File {
	t.Helper()
	all := Files(t, dir, marker)
	for name, f := range all {
		original := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(name), ".next"), ".copy")
		exempt := slices.Contains([]string{"node.json", "keyring.json"}, original)
		// A spare segment is allocated before it gets its header.
		if f.Marked || (f.Header == "" && !exempt && filepath.Ext(name) != ".spare") {
			t.Errorf("%s/%s is plain (marker found: %v)", dir, name, f.Marked)
		}
	}
	return all
}
