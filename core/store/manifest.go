package store

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// Pebble takes damage near the end of its manifest for an unfinished write. It then opens an older state, and deletes
// the tables that only the lost records list. So the name of an empty file says what the manifest is known to have.
const (
	syncedPrefix = "synced-"
	syncedFormat = "-%d-%x" // follows the manifest's name: the length and the checksum
)

const firstOptions = optionsPrefix + "000003"

// manifestSum describes the first bytes of a manifest.
type manifestSum struct {
	path  string
	bytes int64
	sum   uint32
}

// check compares the manifest with the bytes that were written.
func (m *manifestSum) check(fs vfs.FS, reads *pacedFile) (err error) {
	if reads.File, err = fs.Open(m.path); err != nil {
		return err
	}
	defer reads.Close()
	sum := crc32.NewIEEE()
	if _, err = io.Copy(sum, io.NewSectionReader(reads, 0, m.bytes)); err == nil && sum.Sum32() != m.sum {
		return errChanged
	}
	return err
}

// summedManifest is a manifest that publishes its checksum after each write, and records it after each sync.
type summedManifest struct {
	vfs.File
	d       *DB
	written manifestSum
	mark    string // the path of the file that records the last sync, or ""
}

// Write implements io.Writer.
func (f *summedManifest) Write(b []byte) (int, error) {
	f.written.sum = crc32.Update(f.written.sum, crc32.IEEETable, b) // a vfs.File may change b
	f.written.bytes += int64(len(b))
	n, err := f.File.Write(b)
	if err == nil {
		f.d.manifest.Store(new(f.written))
	}
	return n, err
}

// Sync implements vfs.File.
func (f *summedManifest) Sync() error {
	err := f.File.Sync()
	if err == nil {
		f.markSynced()
	}
	return err
}

// markSynced ignores failures, and syncs nothing, because an older mark is still true.
func (f *summedManifest) markSynced() {
	fs, dir := f.d.plainFS, f.d.dir
	if f.mark == "" {
		for _, name := range listInOrder(fs, dir) {
			if strings.HasPrefix(name, syncedPrefix) {
				f.mark = fs.PathJoin(dir, name)
			}
		}
	}
	next := fs.PathJoin(dir, syncedPrefix+fs.PathBase(f.written.path)+fmt.Sprintf(syncedFormat, f.written.bytes, f.written.sum))
	if f.mark == "" {
		if created, err := fs.Create(next, vfs.WriteCategoryUnspecified); err == nil {
			_ = created.Close() // it is empty
		}
	} else if fs.Rename(f.mark, next) != nil {
		next = ""
	}
	f.mark = next
}

// checkClosedManifest returns an error if the manifest of a closed store has lost synced bytes, or has a bad block.
func checkClosedManifest(fs vfs.FS, dir string) error {
	current, unread := atomicfs.ReadMarker(fs, dir, manifestMarker) // Pebble reports the error
	if current == "" && unread == nil && slices.ContainsFunc(listInOrder(fs, dir), isTable) {
		return fmt.Errorf("it has tables, but no manifest: %w", damage.ErrUnusable) // a new store would delete them
	}
	if current == "" {
		return nil
	}
	m := manifestSum{path: fs.PathJoin(dir, current), bytes: math.MaxInt64}
	marked := false
	for _, name := range listInOrder(fs, dir) {
		if rest, ok := strings.CutPrefix(name, syncedPrefix+current); ok {
			_, err := fmt.Sscanf(rest, syncedFormat, &m.bytes, &m.sum)
			marked = err == nil
		}
	}
	err := m.check(fs, unpaced())
	if err == nil || (errors.Is(err, errChanged) && !marked) {
		return nil
	}
	return fmt.Errorf("%s: %w", m.path, err)
}

// isCurrent reports whether the newest manifest among a store's files has had no successor. With an outdated one, Pebble
// would delete the current tables. Pebble keeps one previous manifest, so a single unmarked one may be that.
func isCurrent(manifest string, names []string) bool {
	number := func(name, prefix string) (n uint64) {
		_, _ = fmt.Sscanf(name, prefix+"%d", &n) // 0 for another kind of file
		return n
	}
	newest := number(manifest, manifestPrefix)
	var marked uint64
	hasPrevious, starts := false, 0
	for _, name := range names {
		marked = max(marked, number(name, syncedPrefix+manifestPrefix))
		hasPrevious = hasPrevious || (name != manifest && strings.HasPrefix(name, manifestPrefix))
		if number(name, optionsPrefix) > newest {
			starts++
		}
	}
	// The first manifest has no predecessor. It is current if the record of options is that of the first start too.
	neverReopened := newest == 1 && slices.Contains(names, firstOptions)
	// Each start writes a manifest, and then its options. Just after one, the files of earlier starts can still exist.
	return marked == newest || (marked < newest && starts <= 1 && (hasPrevious || neverReopened))
}

// Exists reports whether dir has a store, intact or not.
func Exists(fs vfs.FS, dir string) (bool, error) {
	current, err := atomicfs.ReadMarker(fs, dir, manifestMarker)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return current != "", err
}
