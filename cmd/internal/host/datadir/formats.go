package datadir

import (
	"fmt"
	"path/filepath"

	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/log"
)

// identityReadable refuses a directory whose identity says that only a newer version can read it.
func (d *Dir) identityReadable() error {
	if d.identity.Format > FormatEncrypted {
		return d.newer("", "format", uint64(d.identity.Format), FormatEncrypted)
	}
	if d.identity.Level > d.program.Level {
		return d.newer("", "feature level", d.identity.Level, d.program.Level)
	}
	return nil
}

// readable refuses a directory with data that only a newer version can read. It changes nothing.
func (d *Dir) readable() error {
	files, rows, members, err := store.Formats(d.fs, filepath.Join(d.path, StoreDir), d.Groups())
	if err != nil {
		return err
	}
	if files.Newer() {
		return d.newer("the files of the store in ", "format", files.Written, files.Reads)
	}
	if rows.Newer() {
		return d.newer("the store in ", "format", rows.Written, rows.Reads)
	}
	for _, conf := range members {
		if written, reads := replication.MembershipFormat(conf); written > reads {
			return d.newer("the membership in ", "format", written, reads)
		}
	}
	written, reads, err := log.Format(d.fs, filepath.Join(d.path, LogDir))
	if err == nil && written > reads {
		err = d.newer("the log in ", "format", written, reads)
	}
	return err
}

// newer returns the error for data whose format is too new for this version. It recommends the
// version that last started in the directory, which could read all of it.
func (d *Dir) newer(part, number string, written, reads uint64) error {
	by := "a newer version"
	remedy := "the version that wrote it"
	if d.identity.Version != "" {
		by = d.identity.Version
		remedy = d.identity.Version + " or later"
	}
	return fmt.Errorf("%sdata directory %s was written by %s (%s %d); this is %s and reads up to %d: start %s",
		part, d.path, by, number, written, d.program.Version, reads, remedy)
}
