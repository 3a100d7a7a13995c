package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
)

// partSuffix ends the names of files that are being written.
const partSuffix = ".part"

// folder stores backups in a directory of a file system. The process's umask decides who may read
// its files.
type folder struct {
	fs   vfs.FS
	path string
}

// openFolder opens an existing directory. It does not create a missing one: the backup volume may
// be unmounted, and the backups would then fill another disk.
func openFolder(fs vfs.FS, path string) (Place, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	f := folder{fs, path}
	if err := f.present(); err != nil {
		return nil, err
	}
	return f, nil
}

// present returns nil if the directory exists.
func (f folder) present() error {
	info, err := f.fs.Stat(f.path)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("the directory %s does not exist: mount its volume, or create it", f.path)
	}
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is not a directory", f.path)
	}
	return err
}

func (f folder) String() string { return f.path }

func (f folder) at(name string) string { return f.fs.PathJoin(f.path, filepath.FromSlash(name)) }

// putAgain accepts a file that exists, if it has the same content. Two processes that continue one
// backup can write the same file of log entries.
func (f folder) putAgain(at string, from io.Reader) error {
	file, err := f.fs.Open(at)
	if err != nil {
		return placeError{err}
	}
	stored, offered := sha256.New(), sha256.New()
	_, storedErr := io.Copy(stored, file)
	_, offeredErr := io.Copy(offered, from)
	if err := errors.Join(storedErr, offeredErr, file.Close()); err != nil || !bytes.Equal(stored.Sum(nil), offered.Sum(nil)) {
		return placeError{errors.Join(fmt.Errorf("%s already exists", at), err)}
	}
	if err := durable.SyncDir(f.fs, f.fs.PathDir(at)); err != nil {
		return placeError{err}
	}
	return nil
}

// Put implements Place.
func (f folder) Put(_ context.Context, name string, from io.Reader, size int64) error {
	at := f.at(name)
	if _, err := f.fs.Stat(at); err == nil {
		return f.putAgain(at, from)
	}
	if err := f.present(); err != nil { // the volume may have been unmounted since it was opened
		return placeError{err}
	}
	if err := durable.MakeDir(f.fs, f.fs.PathDir(at), 0o700); err != nil {
		return placeError{err}
	}
	// Two backup processes can store the same file at once, so each call has its own temporary file.
	part := at + "." + rand.Text() + partSuffix
	err := f.fill(part, from, size)
	if err == nil {
		err = asPlace(durable.Rename(f.fs, part, at))
	}
	if err != nil {
		return errors.Join(err, asPlace(f.fs.RemoveAll(part)))
	}
	return nil
}

func asPlace(err error) error {
	if err == nil {
		return nil
	}
	return placeError{err}
}

// fill creates a file with exactly size bytes from the reader, and syncs it.
func (f folder) fill(name string, from io.Reader, size int64) error {
	to, err := f.fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return placeError{err}
	}
	n, err := io.Copy(written{to}, from)
	if err == nil && n != size {
		err = fmt.Errorf("%s: received %d bytes, expected %d", name, n, size)
	}
	if err == nil {
		err = asPlace(to.Sync())
	}
	return errors.Join(err, asPlace(to.Close()))
}

// written marks write errors as placeError, so that the caller of io.Copy can distinguish them from
// read errors.
type written struct{ w io.Writer }

func (x written) Write(b []byte) (int, error) {
	n, err := x.w.Write(b)
	return n, asPlace(err)
}

// Open implements Place.
func (f folder) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return f.fs.Open(f.at(name))
}

// List implements Place.
func (f folder) List(ctx context.Context) (list []File, err error) {
	top, err := f.fs.List(f.path)
	if err != nil {
		return nil, err
	}
	add := func(name string) {
		switch info, err := f.fs.Stat(f.at(name)); {
		case errors.Is(err, os.ErrNotExist): // it was removed concurrently
		case err != nil:
			list = append(list, File{Name: name, err: err})
		case !info.IsDir():
			list = append(list, File{Name: name, Bytes: info.Size(), Written: info.ModTime()})
		}
	}
	for _, entry := range top {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if !isID(entry) {
			add(entry)
			continue
		}
		names, err := f.fs.List(f.at(entry))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			list = append(list, File{Name: entry + "/", err: err})
		}
		for _, name := range names {
			add(entry + "/" + name)
		}
	}
	return list, nil
}

// Remove implements Place. It also removes a backup's directory once that is empty.
func (f folder) Remove(ctx context.Context, names ...string) (err error) {
	for _, name := range names {
		if ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
		err = errors.Join(err, f.remove(name))
	}
	return err
}

func (f folder) remove(name string) error {
	if err := f.fs.Remove(f.at(name)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if dir, _, below := strings.Cut(name, "/"); below {
		_ = f.fs.Remove(f.at(dir)) // fails unless the directory is empty
	}
	return nil
}
