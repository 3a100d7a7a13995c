package salvage

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/store/streams"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/replication/durable"
)

// listLog notes the log's files before the recovery adds its own.
func (r *run) listLog() error {
	names, err := r.Dir.FS().List(r.Dir.Path(datadir.LogDir))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	r.logFiles = slices.DeleteFunc(names, func(name string) bool { return name == "LOCK" || filepath.Ext(name) == ".spare" })
	return err
}

// keepOriginals links the log, the store, the streams and the identity into r.Kept, once. It must precede every loss, because
// intact bytes that this recovery cannot use become usable when a missing file returns.
func (r *run) keepOriginals() error {
	if err := r.Disk.failure(); err != nil || r.Kept != "" {
		return err
	}
	kept := r.Dir.At(r.Dir.Path(datadir.LeftDir, "damaged-"+time.Now().UTC().Format("20060102-150405.000")))
	if taken, _ := kept.Has(datadir.LogDir); taken { // the clock has not advanced since an earlier attempt
		time.Sleep(time.Millisecond)
		return r.keepOriginals()
	}
	err := durable.MakeDir(r.Dir.FS(), kept.Path(datadir.LogDir), 0o700)
	for _, name := range r.logFiles {
		if err == nil {
			err = r.Dir.At(r.Dir.Path(datadir.LogDir)).Clone(name, kept.At(kept.Path(datadir.LogDir)))
		}
	}
	for _, name := range []string{datadir.StoreDir, datadir.StreamsDir, datadir.IdentityFile} {
		err = errors.Join(err, r.Dir.Clone(name, kept))
	}
	if err != nil { // the files on another volume are copied, which needs room and fails at a bad block
		return errors.Join(err, r.Dir.RequireMovable(replicaDirs...))
	}
	r.Kept = kept.Path()
	return nil
}

// keepTails replaces the links to the stream files that will be overwritten by copies.
func (r *run) keepTails(files *streams.Set) error {
	for _, path := range files.Overlong() {
		name, err := filepath.Rel(r.Dir.Path(), path)
		if err == nil {
			err = copyReadable(r.Dir.FS(), path, filepath.Join(r.Kept, name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyReadable copies a file, with zeros for its bad blocks.
func copyReadable(fs vfs.FS, from, to string) error {
	in, err := fs.Open(from)
	if damage.Classify(err) == damage.Damaged {
		return nil // nothing can write to it either
	}
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := fs.Create(to+".part", vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, io.NewSectionReader(zeroingReader{in}, 0, info.Size()))
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		return err
	}
	return durable.Rename(fs, to+".part", to)
}

type zeroingReader struct{ file io.ReaderAt }

// ReadAt implements io.ReaderAt.
func (r zeroingReader) ReadAt(b []byte, offset int64) (int, error) {
	n, err := damage.ReadAt(r.file, b, offset)
	if errors.Is(err, damage.ErrBadBlock) {
		return n, nil
	}
	return n, err
}
