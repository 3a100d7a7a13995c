package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestTheLockOfAReleaseKeepsThisVersionOut(t *testing.T) {
	dir := t.TempDir()
	held, err := os.Create(filepath.Join(dir, lockFile))
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	if err := syscall.Flock(int(held.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(nil, dir, Program{}); err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Errorf("Open returns %v", err)
	}
}
