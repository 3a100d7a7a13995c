package rejoin

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core"
)

const (
	// formerDir has one directory for each cluster that the node has left.
	formerDir = datadir.FormerDir
	// formerKept is how long a former cluster's data is kept after its unreplicated messages were
	// exported.
	formerKept = 7 * 24 * time.Hour
	// exportedFile marks a directory in formerDir whose unreplicated messages are exported. It
	// lists the groups that were examined, and is empty for the standby of a replaced plan.
	exportedFile = "exported"
	// keptFile marks a directory in formerDir whose state may have confirmed messages that neither
	// the export nor the new primary has.
	keptFile = "kept"
	// failedFile marks a directory in formerDir whose export has failed.
	failedFile = "export-failed"
)

// formerData is the data that a running node's rejoins have set aside.
type formerData struct {
	dir    *datadir.Dir
	log    *slog.Logger
	joined *record     // the plan by which the node came to its cluster, or nil
	groups []core.Link // the present cluster's groups; zero for one of which the node knows nothing
}

func (s *Service) formerData() formerData {
	f := formerData{dir: s.o.Dir, log: s.log, joined: s.joined}
	for _, id := range s.groups.AwaitListed() {
		l := s.groups.Link(id)
		if standby.Serving(s.groups, id) {
			l.Role = core.RolePromoted
		}
		f.groups = append(f.groups, l)
	}
	return f
}

// RemoveFormer removes the data of former clusters before its time, as far as all of it exists elsewhere at this site.
func (s *Service) RemoveFormer() {
	s.formerData().removeIf(func(string, time.Time) bool { return true })
}

// removeExpired removes the data that was set aside before the last rejoin, or more than formerKept
// ago.
func (f formerData) removeExpired() {
	f.removeIf(func(cluster string, exported time.Time) bool {
		return cluster != f.joined.Former || time.Since(exported) > formerKept
	})
}

// removeIf removes the data of the former clusters that are due, and of which everything exists
// elsewhere at this site. Nothing else removes such data.
func (f formerData) removeIf(due func(cluster string, exported time.Time) bool) {
	for _, cluster := range SetAside(f.dir) {
		exported, err := f.replaced(cluster)
		if err != nil {
			f.log.Debug("the data of a former cluster is kept", "cluster", cluster, "reason", err)
			continue
		}
		if !due(cluster, exported) {
			continue
		}
		if err := f.dir.Discard(filepath.Join(formerDir, cluster)); err != nil {
			f.log.Warn("cannot remove the data of a former cluster", "error", err)
		}
	}
}

// replaced returns when the unreplicated messages of a former cluster were exported. It returns an
// error unless that export and the present cluster together have all of the former cluster's data.
func (f formerData) replaced(cluster string) (exported time.Time, err error) {
	subdirectory := filepath.Join(formerDir, cluster)
	mark, err := f.dir.FS().Stat(f.dir.Path(subdirectory, exportedFile))
	if err != nil {
		return exported, fmt.Errorf("its unreplicated messages were not exported: %w", err)
	}
	if kept, err := f.dir.Has(filepath.Join(subdirectory, keptFile)); kept || err != nil {
		return exported, errors.New("its unreplicated messages were exported only in part")
	}
	succeeded := slices.ContainsFunc(f.joined.predecessors(), func(p predecessor) bool { return p.Cluster == cluster })
	if f.joined == nil || (!succeeded && mark.Size() > 0) {
		return exported, errors.New("the present cluster does not continue its history")
	}
	if slices.ContainsFunc(f.groups, func(l core.Link) bool { return l.Role == core.RolePrimary || l.Diverged != 0 }) {
		return exported, errors.New("the present cluster has no intact copy of every group")
	}
	id, err := f.dir.IdentityAside(subdirectory)
	if err == nil && id.ClusterID != cluster {
		err = errors.New("an operator has made a new cluster of it")
	}
	return mark.ModTime(), err
}
