package store

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// Format compares the newest format version found on disk (0 for none) with the newest that this
// code reads.
type Format struct{ Written, Reads uint64 }

// Newer reports whether the data on disk is too new for this code.
func (f Format) Newer() bool { return f.Written > f.Reads }

// Formats returns the format versions of Pebble's files and of the rows in dir, and the stored
// memberships. It inspects rows only if the files are readable. It changes nothing, and no process
// may have the store open.
func Formats(disk vfs.FS, dir string, groups []uint64) (files, rows Format, members [][]byte, err error) {
	files = Format{Reads: uint64(pebble.FormatNewest)}
	rows = Format{Reads: formatVersion}
	value, err := atomicfs.ReadMarker(disk, dir, formatMarker)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && value == "") {
		return files, rows, nil, nil
	}
	if err == nil {
		files.Written, err = strconv.ParseUint(value, 10, 64)
	}
	if err != nil {
		return files, rows, nil, fmt.Errorf("reading the Pebble version of the store in %s: %w", dir, err)
	}
	if files.Newer() {
		return files, rows, nil, nil
	}
	p, err := openReadOnly(disk, dir)
	if err != nil { // the store is incomplete or damaged, which Open will report
		return files, rows, nil, nil
	}
	defer func() { err = errors.Join(err, p.Close()) }()
	for _, g := range groups {
		for _, name := range []string{metaState, metaStaged} {
			written, conf, err := formatOf(p, g, name)
			if damage.Classify(err) == damage.Damaged {
				continue
			}
			if err != nil {
				return files, rows, nil, err
			}
			rows.Written = max(rows.Written, written)
			if conf != nil {
				members = append(members, conf)
			}
		}
	}
	return files, rows, members, nil
}

// formatOf returns the format version of a stateMeta row, or 0 if it is missing, and its membership
// if the row can be decoded.
func formatOf(r pebble.Reader, group uint64, name string) (written uint64, conf []byte, err error) {
	b, closer, err := r.Get(metaKey(group, name))
	if errors.Is(err, pebble.ErrNotFound) {
		return 0, nil, nil
	}
	if err != nil {
		return 0, nil, fmt.Errorf("group %d: reading its %s row: %w", group, name, err)
	}
	defer closer.Close()
	if len(b) == 0 {
		return 0, nil, nil
	}
	var s stateMeta
	if s.decode(b) != nil {
		return uint64(b[0]), nil, nil
	}
	return uint64(b[0]), s.conf, nil
}
