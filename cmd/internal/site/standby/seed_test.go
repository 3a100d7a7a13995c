package standby

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

func TestAnInitialSnapshotIsRemovedOnlyOnceEveryGroupHasLoadedIt(t *testing.T) {
	for name, x := range map[string]struct {
		group                  uint64
		hasData, taken, remove bool
	}{
		"the file is damaged":    {group: groupstest.Data},
		"the file is missing":    {group: groups.System},
		"the group is not there": {group: 9},
		"the group has its data": {group: groupstest.Data, hasData: true, remove: true},
		"a crash has left files": {group: groupstest.Data, taken: true, remove: true},
	} {
		groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
			dir, err := datadir.Open(vfs.NewMem(), t.TempDir(), datadir.Program{Version: "test"})
			groupstest.Must(t, err)
			defer dir.Close()
			file := link.SeedPath(SeedDir, groupstest.Data)
			groupstest.Must(t, errors.Join(dir.FS().MkdirAll(dir.Path(SeedDir), 0o700), dir.Replace(file, []byte("damaged"))))
			if x.hasData {
				c.Start()
			}
			r := Seed{Taken: x.taken}
			r.Seed.Files = make([]wire.SeedFile, 1)
			r.Seed.Files[0].Position.Group = x.group
			err = r.Load(t.Context(), dir, c.Nodes[0].Set, "peer", 0)
			if kept, _ := dir.Has(file); kept == x.remove || (err == nil) != x.remove || r.Taken != x.remove {
				t.Errorf("%s: Load returns %v, and keeps the file: %v", name, err, kept)
			}
		})
	}
}
