package node

import (
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/alarms"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/log"
)

// makeRoomToStart frees space on a full disk without writing, because the store and the log must
// write before the node can free any more.
func makeRoomToStart(o *Options, dir *datadir.Dir) {
	if dir.Fresh() {
		return
	}
	logDir := dir.Path(datadir.LogDir)
	disk := alarms.NewDiskAccount(dir, o.Gauges, o.Config.Alarms()).Read()
	needed := disk.Unit() / 16
	full := disk.Free < needed || log.IsFull(dir.FS(), logDir, needed)
	if !full && !disk.Low() {
		return
	}
	err := log.FreeUnused(dir.FS(), logDir)
	if full {
		err = errors.Join(err, replication.RemoveHistory(dir.FS(), logDir, dir.Path(datadir.HistoryDir)))
	}
	if err != nil {
		o.Logger.Warn("cannot free the unused space on the full disk", "error", err)
	}
}
