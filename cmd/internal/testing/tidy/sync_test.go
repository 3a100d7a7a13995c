package tidy

import (
	"regexp"
	"strings"
	"testing"
)

var directSync = regexp.MustCompile(`\b(syscall|unix)\.(Fsync|Fdatasync|Sync\w*|Msync|O_D?SYNC|SYS_F(DATA)?SYNC)\b|\bos\.O_SYNC\b`)

// On macOS only fcntl(F_FULLFSYNC) flushes the drive's cache. os.File.Sync and Pebble's vfs use it;
// a direct system call would compile, and lose confirmed messages in a power failure.
func TestOnlyLinuxFilesSyncByADirectSystemCall(t *testing.T) {
	found := false
	for _, f := range allSources(t) {
		call := directSync.FindString(f.text)
		switch {
		case call == "" || f.test:
		case strings.HasSuffix(f.path, "_linux.go"):
			found = true
		default:
			t.Errorf("%s uses %s, which is not durable on macOS: call the file's Sync", f.path, call)
		}
	}
	if !found {
		t.Error("the search misses the log's own fdatasync")
	}
}
