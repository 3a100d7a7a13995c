package datadir

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/understudy-mq/understudy/replication/durable"
)

// RequireMovable returns an error if one of the named subdirectories is a mount point. It changes nothing.
// On other systems than Linux it finds none, and only the move itself fails.
func (d *Dir) RequireMovable(names ...string) error {
	// Linux compares the mounts before it looks for the file. Device numbers would not show a bind mount.
	const absent = "no-such-file"
	for _, name := range names {
		if _, err := os.Readlink(d.Path(name)); err == nil {
			continue // a symbolic link can be moved, wherever it leads
		}
		if errors.Is(durable.Rename(d.raw, d.Path(name, absent), d.Path(absent)), syscall.EXDEV) {
			return d.explainMount(name, syscall.EXDEV)
		}
	}
	return nil
}

// explainMount adds the remedy to the error of a move, if a mount point has caused it.
func (d *Dir) explainMount(name string, err error) error {
	if !errors.Is(err, syscall.EBUSY) && !errors.Is(err, syscall.EXDEV) {
		return err
	}
	return fmt.Errorf("%s is a mount point, which cannot be moved (%w): stop the node, copy all of %s to a single volume, "+
		"and use that copy as --data", d.Path(name), err, d.path)
}
