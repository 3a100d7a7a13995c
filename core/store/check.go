package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"slices"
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
	levels, _ := p.SSTables() // fails only with options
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
	for _, path := range slices.Sorted(maps.Keys(d.tables())) {
		err := cmp.Or(checkTable(d.plainFS, path, reads), atrest.CheckHeader(d.plainFS, path))
		if reads.stopped != nil {
			return reads.stopped
		}
		if err != nil && shortage(err) == nil && d.tables()[path].path != "" {
			d.noteDamage(path, err)
		}
	}
	d.checkOptions()
	d.checkManifest(reads)
	return reads.stopped
}

// pacedFile is a file that calls pace before each read.
type pacedFile struct {
	vfs.File
	pace    func(bytes int) error
	stopped error // of pace
}

// ReadAt implements io.ReaderAt.
func (f *pacedFile) ReadAt(b []byte, offset int64) (int, error) {
	if f.stopped = cmp.Or(f.stopped, f.pace(len(b))); f.stopped != nil {
		return 0, f.stopped
	}
	return f.File.ReadAt(b, offset)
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

// checkManifest compares Pebble's list of tables, which only a start reads, with the bytes that were written.
func (d *DB) checkManifest(reads *pacedFile) {
	m := d.manifest.Load()
	if m == nil {
		return
	}
	var err error
	sum := crc32.NewIEEE()
	if reads.File, err = d.plainFS.Open(m.path); err == nil {
		_, err = io.Copy(sum, io.NewSectionReader(reads, 0, m.bytes))
		err = cmp.Or(err, atrest.CheckHeader(d.plainFS, m.path), reads.Close())
	}
	if err == nil && sum.Sum32() != m.sum {
		err = errChanged
	}
	if err != nil && reads.stopped == nil && shortage(err) == nil && d.manifest.Load().path == m.path {
		d.noteDamage(m.path, err)
	}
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
	changed := want.path != "" && shortage(err) == nil && !bytes.Equal(text, want.text)
	if changed && durable.Replace(d.plainFS, want.path, bytes.Clone(want.text)) == nil {
		d.o.Damage.Fixed(want.path, errChanged)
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
	text, err := io.ReadAll(io.LimitReader(f, batchBytes))
	return text, errors.Join(err, f.Close())
}

// manifestSum describes the bytes that this process has written to a manifest.
type manifestSum struct {
	path  string
	bytes int64
	sum   uint32
}

// summedManifest is a manifest that publishes its checksum after each write.
type summedManifest struct {
	vfs.File
	d       *DB
	written manifestSum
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

// RestoreSmallFiles repairs the files of a closed store that hold no data: it creates missing markers, and
// removes a record of Pebble's options that keeps the store from opening.
func RestoreSmallFiles(fs vfs.FS, dir string, found *damage.Registry) error {
	names := listInOrder(fs, dir)
	var manifest string
	var err error
	for _, name := range names {
		if strings.HasPrefix(name, manifestPrefix) {
			manifest = name
		}
		if strings.HasPrefix(name, optionsPrefix) {
			err = cmp.Or(err, removeBadOptions(fs, fs.PathJoin(dir, name), found))
		}
	}
	if manifest == "" || !slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".sst") }) {
		return err // the store is being created
	}
	return cmp.Or(err, restoreMarker(fs, dir, manifestMarker, manifest, found),
		restoreMarker(fs, dir, formatMarker, format.String(), found))
}

func removeBadOptions(fs vfs.FS, path string, found *damage.Registry) error {
	text, err := readSmall(fs, path)
	if err != nil {
		return err
	}
	if tableOptions().CheckCompatibility(fs.PathDir(path), string(text)) == nil {
		return nil
	}
	found.Fixed(path, errors.New("it does not describe this store"))
	return fs.Remove(path)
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
