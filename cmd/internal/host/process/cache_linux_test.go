package process

import (
	"path/filepath"
	"testing"
)

func TestTheCacheIDBelongsToTheMountedFileSystem(t *testing.T) {
	dir := t.TempDir()
	id := CacheID(dir)
	if future := CacheID(filepath.Join(dir, "not", "made")); future != id {
		t.Errorf("a directory that does not exist yet has the id %q, and its parent %q", future, id)
	}
	if id != "" && id == CacheID("/proc") {
		t.Errorf("two file systems share the id %q", id)
	}
}
