package rejoin

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// SetAside returns the ids of the clusters whose data a node has set aside.
func SetAside(dir *datadir.Dir) []string {
	names, _ := dir.FS().List(dir.Path(formerDir)) // the directory may not exist
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return uuid.Validate(name) != nil })
}

// RebuiltPrimaryRemedy is for a node whose rejoin waits for a snapshot, which it takes only from the
// cluster that has made the offer.
const RebuiltPrimaryRemedy = "If the primary was rebuilt by a restore or a recovery since the rejoin began, " +
	"set this site up as its standby with empty data directories."

// WayBack returns a sentence with the command that makes the node use the data that its last rejoin
// has set aside, or "" if there is no such data.
func WayBack(dir *datadir.Dir) string {
	r, _ := readRecord(dir) // a start reports the error
	if r == nil || !slices.Contains(SetAside(dir), r.Former) {
		return ""
	}
	return "If the primary is permanently lost, stop this node and put back the data that its rejoin has set aside: " +
		"understudy recover --data DIR --former " + safetext.ShellWord(r.Former) + " --force"
}

// OpenSetAside opens the data of a former cluster of a stopped node.
func OpenSetAside(dir *datadir.Dir, former string) (*datadir.Dir, error) {
	if !slices.Contains(SetAside(dir), former) {
		return nil, notSetAside(dir, former)
	}
	return dir.OpenAside(filepath.Join(formerDir, former))
}

func notSetAside(dir *datadir.Dir, former string) error {
	others := "no rejoin has left any data there"
	if list := SetAside(dir); len(list) > 0 {
		others = "it has those of " + strings.Join(list, ", ")
	}
	return fmt.Errorf("%s has no data of cluster %q: %s", dir.Path(formerDir), former, others)
}

// Undo makes a stopped node a member of one of its former clusters again, during any step of a rejoin
// or after it. The node's present data is set aside in turn, and is never removed. After a crash, Undo
// or the next start completes the work.
func Undo(dir *datadir.Dir, former string) error {
	r, err := readRecord(dir)
	if err != nil {
		return err
	}
	if r == nil {
		return fmt.Errorf("the node in %s has never rejoined as a standby: leave out --former", dir.Path())
	}
	if err := r.finishUndo(dir); err != nil {
		return err
	}
	if err := readyToUndo(dir, former); err != nil {
		return err
	}
	r.Undone = former
	if err := r.write(dir); err != nil {
		return err
	}
	return r.finishUndo(dir)
}

// readyToUndo returns nil once the data of a former cluster is complete, either in its place or set
// aside.
func readyToUndo(dir *datadir.Dir, former string) error {
	subdirectory := filepath.Join(formerDir, former)
	aside := slices.Contains(SetAside(dir), former)
	switch present := !dir.Fresh() && dir.Identity().ClusterID == former; {
	case present && aside: // the rejoin was interrupted while it moved the data
		return dir.SetAside(subdirectory, clusterFiles)
	case present:
		return nil
	case !aside:
		return notSetAside(dir, former)
	}
	_, err := dir.IdentityAside(subdirectory)
	return err
}

// FinishUndo completes an interrupted Undo, if there is one.
func FinishUndo(dir *datadir.Dir) error {
	r, err := readRecord(dir)
	if err != nil || r == nil {
		return err
	}
	return r.finishUndo(dir)
}

// RequireNoUndo returns an error if FinishUndo has work to do. Until then a cluster's files may be in two places.
func RequireNoUndo(dir *datadir.Dir) error {
	r, err := readRecord(dir)
	if err != nil || r == nil || !slices.Contains(SetAside(dir), r.Undone) {
		return err
	}
	return fmt.Errorf("a recovery was interrupted while it put back the data of a former cluster. Complete it first: "+
		"understudy recover --data DIR --former %s --force", safetext.ShellWord(r.Undone))
}

// finishUndo puts back the data that the record names, if that is still set aside.
func (r *record) finishUndo(dir *datadir.Dir) error {
	if r.Undone == "" {
		return nil
	}
	subdirectory := filepath.Join(formerDir, r.Undone)
	if pending, err := dir.Has(subdirectory); !pending {
		return err
	}
	wanted, err := dir.IdentityAside(subdirectory)
	if err != nil {
		return err
	}
	if present := dir.Identity().ClusterID; !dir.Fresh() && present != wanted.ClusterID {
		if err := dir.SetAside(filepath.Join(formerDir, present), clusterFiles); err != nil {
			return err
		}
	}
	if err := dir.PutBack(subdirectory, clusterFiles); err != nil {
		return err
	}
	err = dir.Remove(tailFile(r.Undone)) // its messages are in the queues again
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Unfinished reports whether a stopped node's present data is incomplete, because a rejoin was
// interrupted while it moved that data aside or before it had made any.
func Unfinished(dir *datadir.Dir) bool {
	aside := SetAside(dir)
	return (dir.Fresh() && len(aside) > 0) || (slices.Contains(aside, dir.Identity().ClusterID) && !hasLog(dir))
}

func hasLog(dir *datadir.Dir) bool {
	has, _ := dir.Has(datadir.LogDir) // an unreadable log is as good as none
	return has
}
