package salvage

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

var errUnfinished = errors.New("a recovery was interrupted: run understudy recover again, with the same options")

// unfinishedFile names the empty file that exists while a store may have placeholders for a group's queued messages.
// Such a store looks intact, so without the file a node would deliver them.
func unfinishedFile(store string, group uint64) string {
	return fmt.Sprintf("%s/recovering-%d", store, group)
}

// RequireFinished returns an error if a node must not start, because a recovery has yet to remove lost messages.
func RequireFinished(dir *datadir.Dir) error {
	for _, id := range dir.Groups() {
		if has, err := dir.Has(unfinishedFile(datadir.StoreDir, id)); has || err != nil {
			return cmp.Or(err, errUnfinished)
		}
	}
	return nil
}

func (r *run) setUnfinished(store string, group uint64, unfinished bool) error {
	name := unfinishedFile(store, group)
	switch has, err := r.Dir.Has(name); {
	case err != nil || has == unfinished:
		return err
	case unfinished:
		return r.Dir.Replace(name, nil)
	}
	return r.Dir.Remove(name)
}
