package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/replication/durable"
)

// encryptedNames are the patterns of the names that a node encrypts in its directory. Other files
// there may be the operator's, such as certificates, and a rewrite must leave those alone. A test
// in cmd/internal/testing/tidy finds names that are missing here.
var encryptedNames = []string{
	LogDir, StoreDir, ImagesDir, HistoryDir, StreamsDir, FormerDir, LeftDir, DamagedDir, earlierDamaged + "*", "departure.json",
	"audit.jsonl", "audit.jsonl.[0-9]", "definitions.loaded", "definitions.pending", "drill-report.json", "drill-success",
	"last-backup.json", "link-pair", "link-seed", "link-seed.json", "link-seeds", "lost-tail-*.jsonl", "promotion.json",
	"rejoin-export", "rejoin-next", "rejoin.json", "witness-unchecked", "awaits-snapshot", "primary-addresses.json",
	"began-alone", "recovery-declined", "must-join", "open-peer-port", "erasure.json", "erasure-round.json",
}

// exemptNames are the node's files that are never encrypted with the directory's keys.
var exemptNames = []string{
	IdentityFile, KeyringFile, // read before there is a key
	lockFile, SocketFile, restoringFile, "set-aside", // no content
	"skip-commands", // written by the operator
	"drill",         // has a key of its own, which is never stored
}

// baseName removes the suffix of a file or tree that is being replaced, and that of a second copy.
func baseName(name string) string {
	for _, suffix := range []string{".next", ".part", ".gone", durable.CopySuffix} {
		name = strings.TrimSuffix(name, suffix)
	}
	return name
}

func isEncryptedName(name string) bool {
	return slices.ContainsFunc(encryptedNames, func(pattern string) bool {
		ok, _ := filepath.Match(pattern, baseName(name)) // the patterns are well-formed
		return ok
	})
}

// Knows reports whether a name in a data directory is listed as either encrypted or exempt.
func Knows(name string) bool { return isEncryptedName(name) || slices.Contains(exemptNames, name) }

// File is a file that is subject to the directory's encryption.
type File struct {
	Paths []string // more than one for hard links
	Bytes int64
	Key   atrest.KeyID // zero if the file is plain
	id    fileID
}

// fileID is zero if the file system has no inode numbers.
type fileID struct{ device, inode uint64 }

func idOf(info vfs.FileInfo) fileID {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return fileID{uint64(s.Dev), s.Ino} //nolint:unconvert // Dev is narrower on macOS
	}
	return fileID{}
}

// Is reports whether info describes this file.
func (f *File) Is(info vfs.FileInfo) bool { return idOf(info) == f.id && info.Size() == f.Bytes }

// Files lists the non-empty files that are subject to the directory's encryption. It needs no key.
// While a node runs, it may miss a file that is being renamed.
func (d *Dir) Files() (files []*File, err error) {
	linked := map[fileID]*File{}
	err = d.walk(func(path string, info vfs.FileInfo, listed bool) error {
		if info.Size() == 0 || atrest.IsTemporary(path) {
			return nil
		}
		key, err := atrest.Inspect(d.raw, path)
		if !listed && key == (atrest.KeyID{}) {
			return nil // the operator's file, readable or not
		}
		if err != nil {
			return err
		}
		f := &File{Paths: []string{path}, Bytes: info.Size(), Key: key, id: idOf(info)}
		// Only the store's immutable tables are treated as hard links. For other files, an equal inode
		// number may just have been reused.
		if first := linked[f.id]; first != nil && filepath.Base(first.Paths[0]) == filepath.Base(path) {
			first.Paths = append(first.Paths, path)
			return nil
		}
		if f.id != (fileID{}) && filepath.Ext(path) == ".sst" {
			linked[f.id] = f
		}
		files = append(files, f)
		return nil
	})
	return files, err
}

func (d *Dir) removeTemporaries() error {
	return d.walk(func(path string, _ vfs.FileInfo, _ bool) error {
		if atrest.IsTemporary(path) {
			return d.raw.Remove(path)
		}
		return nil
	})
}

// walkDepth ends a walk through a loop of symbolic links.
const walkDepth = 8

// walk visits the regular files at the top of the data directory, and those in the subdirectories
// that the node encrypts. listed reports whether a file is subject to encryption.
func (d *Dir) walk(visit func(path string, info vfs.FileInfo, listed bool) error) error {
	var walk func(dir string, depth int) error
	walk = func(dir string, depth int) error {
		names, err := d.raw.List(dir)
		if err != nil {
			return err
		}
		slices.Sort(names)
		for _, name := range names {
			path := filepath.Join(dir, name)
			listed := depth > 0 || isEncryptedName(name)
			info, err := d.raw.Stat(path)
			switch {
			case err != nil && !listed:
				continue
			case err != nil, slices.Contains(exemptNames, baseName(name)):
			case info.IsDir() && listed && depth < walkDepth:
				err = walk(path, depth+1)
			case info.Mode().IsRegular():
				err = visit(path, info, listed)
			}
			if err != nil && !errors.Is(err, os.ErrNotExist) { // the node removes files meanwhile
				return err
			}
		}
		return nil
	}
	return walk(d.path, 0)
}
