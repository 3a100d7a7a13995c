package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/replication/durable"
)

// The names of Pebble's markers, and the starts of its other files' names.
const (
	manifestMarker = "manifest"
	formatMarker   = "format-version"
	manifestPrefix = "MANIFEST-"
	optionsPrefix  = "OPTIONS-"
)

var errChanged = errors.New("its content differs from what was written")

// table is a file of the store, with the smallest and the largest key of each part that is in use.
type table struct {
	path  string
	parts []keyRange
}

// tablesOf returns the store's tables at present, by name.
func tablesOf(p *pebble.DB, fs vfs.FS, dir string) map[string]table {
	levels, _ := p.SSTables() // fails only if a table was missing when the store was opened
	tables := map[string]table{}
	for _, info := range slices.Concat(levels...) {
		path := fs.PathJoin(dir, info.BackingSSTNum.String()+".sst")
		tables[path] = table{path, append(tables[path].parts, keyRange{info.Smallest.UserKey, info.Largest.UserKey})}
	}
	return tables
}

func (d *DB) tables() map[string]table { return tablesOf(pebbleOf(d), d.fs, d.dir) }

// Check verifies the store's files, and reports the damaged ones to Options.Damage. It calls pace with
// the size of each read, and returns only that function's error. It must end before Close.
func (d *DB) Check(pace func(bytes int) error) error {
	reads := &pacedFile{pace: pace}
	paths := slices.Sorted(maps.Keys(d.tables()))
	if m := d.manifest.Load(); m != nil {
		paths = append(paths, m.path)
	}
	for _, path := range paths {
		err := d.checkFile(path, reads)
		if reads.stopped != nil {
			return reads.stopped
		}
		if err != nil && d.uses(path) {
			d.noteFailure(path, err)
		}
	}
	d.checkOptions()
	return nil
}

// uses reports whether a file is the store's manifest, or one of its tables.
func (d *DB) uses(path string) bool {
	m := d.manifest.Load()
	return (m != nil && m.path == path) || d.tables()[path].path != ""
}

func (d *DB) checkFile(path string, reads *pacedFile) error {
	if m := d.manifest.Load(); m != nil && m.path == path {
		if err := m.check(d.plainFS, reads); err != nil {
			return err
		}
		return atrest.CheckHeader(d.plainFS, path)
	}
	if err := checkTable(d.plainFS, path, reads); err != nil {
		return err
	}
	return atrest.CheckHeader(d.plainFS, path)
}

// StillDamaged reads a file of Damaged again, and takes it off that list if it is intact. It must precede each
// remedy, which would otherwise give up data for a fault that has passed.
func (d *DB) StillDamaged(path string) bool {
	err := d.checkFile(path, unpaced())
	if err == nil {
		err = d.readThroughPebble(path)
	}
	if errors.Is(err, damage.ErrBadBlock) {
		if _, other := readSmall(d.plainFS, d.options.path); errors.Is(other, damage.ErrBadBlock) {
			return false // the whole disk fails, which says nothing about this file
		}
	}
	if err != nil {
		return d.o.Damage.Report(path, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.damaged, path)
	d.o.Damage.Disproved(path)
	return false
}

// readThroughPebble returns an error if Pebble finds damage in a table. It may have another file open than the one
// that now has the name.
func (d *DB) readThroughPebble(path string) error {
	rows := storedRows{from: pebbleOf(d), g: &Group{db: d}}
	for _, part := range d.tables()[path].parts {
		keys := keyRange{part.start, append(bytes.Clone(part.end), 0)}
		if err := rows.scan(keys, func(_, _ []byte) error { return nil }); damagedPath(err) == path {
			return err
		}
	}
	return nil
}

// pacedFile is a file that calls pace before each read.
type pacedFile struct {
	vfs.File
	pace    func(bytes int) error
	stopped error // of pace
}

func unpaced() *pacedFile { return &pacedFile{pace: func(int) error { return nil }} }

// ReadAt implements io.ReaderAt.
func (f *pacedFile) ReadAt(b []byte, offset int64) (int, error) {
	if f.stopped != nil {
		return 0, f.stopped
	}
	if f.stopped = f.pace(len(b)); f.stopped != nil {
		return 0, f.stopped
	}
	return damage.ReadAt(f.File, b, offset)
}

// checkTable verifies all blocks of a table, without Pebble's caches.
func checkTable(fs vfs.FS, path string, reads *pacedFile) (err error) {
	if reads.File, err = fs.Open(path); err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(reads)
	if err != nil {
		return errors.Join(err, reads.Close())
	}
	r, err := sstable.NewReader(context.Background(), readable, tableOptions().MakeReaderOptions())
	if err != nil {
		return errors.Join(err, readable.Close())
	}
	return errors.Join(r.ValidateBlockChecksums(), r.Close())
}

// tableOptions returns the options with which Pebble reads and writes the store's tables.
func tableOptions() *pebble.Options {
	o := &pebble.Options{FormatMajorVersion: format, FS: vfs.NewMem()}
	o.EnsureDefaults()
	return o
}

// optionsFile is Pebble's record of its options, without which it makes no image.
type optionsFile struct {
	path string // "" if it could not be read
	text []byte
}

func readOptions(fs vfs.FS, dir string) optionsFile {
	for _, name := range slices.Backward(listInOrder(fs, dir)) {
		if path := fs.PathJoin(dir, name); strings.HasPrefix(name, optionsPrefix) {
			if text, err := readSmall(fs, path); err == nil {
				return optionsFile{path, text}
			}
			break
		}
	}
	return optionsFile{}
}

func (d *DB) checkOptions() {
	want := d.options
	text, err := readSmall(d.plainFS, want.path)
	if err == nil && !bytes.Equal(text, want.text) {
		err = errChanged
	}
	if want.path != "" && damage.Classify(err) == damage.Damaged && durable.Replace(d.plainFS, want.path, bytes.Clone(want.text)) == nil {
		d.o.Damage.Fixed(want.path, err)
	}
}

// listInOrder returns a directory's names, those with the same prefix by number, or none after an error.
func listInOrder(fs vfs.FS, dir string) []string {
	names, _ := fs.List(dir)
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	return names
}

func readSmall(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(damage.Reader(f, batchBytes))
	return text, errors.Join(err, f.Close())
}

// RestoreSmallFiles repairs the files of a closed store that hold no data: it creates missing markers, and
// removes a marker, a record of Pebble's options or a write-ahead log that keeps the store from opening.
func RestoreSmallFiles(fs vfs.FS, dir string, found *damage.Registry) error {
	names := listInOrder(fs, dir)
	var manifest string
	var err error
	for _, name := range names {
		if strings.HasPrefix(name, manifestPrefix) {
			manifest = name
		}
		if strings.HasSuffix(name, ".log") {
			if err == nil {
				err = removeBadWAL(fs, fs.PathJoin(dir, name), found)
			}
		}
		if strings.HasPrefix(name, optionsPrefix) {
			if err == nil {
				err = removeBadOptions(fs, fs.PathJoin(dir, name), found)
			}
		}
	}
	if manifest == "" || !slices.ContainsFunc(names, isTable) {
		return err // the store is being created
	}
	if err == nil {
		err = removeOutdatedMarkers(fs, dir, names)
	}
	if err == nil {
		err = restoreMarker(fs, dir, formatMarker, format.String(), found)
	}
	if err != nil || !isCurrent(manifest, names) {
		return err
	}
	return restoreMarker(fs, dir, manifestMarker, manifest, found)
}

func isTable(name string) bool { return strings.HasSuffix(name, ".sst") }

func removeBadOptions(fs vfs.FS, path string, found *damage.Registry) error {
	text, err := readSmall(fs, path)
	if err != nil && damage.Classify(err) != damage.Damaged {
		return err
	}
	if err == nil && tableOptions().CheckCompatibility(fs.PathDir(path), string(text)) == nil {
		return nil
	}
	found.Fixed(path, errors.New("it does not describe this store"))
	return fs.Remove(path)
}

// removeBadWAL removes a write-ahead log with a bad block. Pebble creates and reads one although it is turned off.
func removeBadWAL(fs vfs.FS, path string, found *damage.Registry) error {
	_, err := readSmall(fs, path)
	if !errors.Is(err, damage.ErrBadBlock) {
		return err
	}
	found.Fixed(path, err)
	return fs.Remove(path)
}

// removeOutdatedMarkers leaves only the marker of the newest manifest. Pebble follows the one with the highest counter,
// but a restored marker counts from 1 again. So one that returns would select a deleted manifest, or an older state.
func removeOutdatedMarkers(fs vfs.FS, dir string, names []string) error {
	markers := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !strings.HasPrefix(name, markerPrefix+manifestMarker+".")
	})
	if len(markers) < 2 {
		return nil
	}
	manifest := func(marker string) uint64 {
		_, digits, _ := strings.Cut(marker, "-")
		number, _ := strconv.ParseUint(digits, 10, 64) // 0 if it names no manifest
		return number
	}
	slices.SortStableFunc(markers, func(a, b string) int { return cmp.Compare(manifest(a), manifest(b)) })
	err := durable.SyncDir(fs, dir) // a crash may have left the newest marker unsynced
	for _, name := range markers[:len(markers)-1] {
		if err == nil {
			err = fs.Remove(fs.PathJoin(dir, name))
		}
	}
	return err
}

func restoreMarker(fs vfs.FS, dir, name, value string, found *damage.Registry) error {
	if present, err := atomicfs.ReadMarker(fs, dir, name); err != nil || present != "" {
		return err
	}
	path := fs.PathJoin(dir, markerPrefix+name+".000001."+value)
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	found.Fixed(path, os.ErrNotExist)
	return errors.Join(f.Close(), durable.SyncDir(fs, dir))
}
