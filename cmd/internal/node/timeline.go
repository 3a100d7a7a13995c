package node

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/replication"
)

// newTimeline creates the service that searches the message history.
func newTimeline(n *Node) (*timeline.Service, error) {
	o := timeline.Options{
		Groups: n.groups, Store: n.store, FS: n.dir.FS(), Logger: n.log,
		Window: n.cfg.HistoryWindow(), Level: n.levels.Reads(), MemoryShort: n.alarms.RoomForSearch, Replaying: n.o.Replaying,
	}
	skipped, err := readSkips(n.dir)
	if err != nil {
		return nil, err
	}
	if len(skipped) > 0 {
		o.Skip = func(id core.CommandID, _ []byte) bool { return slices.Contains(skipped, id) }
	}
	s := timeline.New(o)
	n.onClose(s.Close)
	return s, nil
}

func historyOptions(n *Node) replication.HistoryOptions {
	return replication.HistoryOptions{
		Dir: n.dir.Path(datadir.HistoryDir), StoreDir: n.dir.Path(datadir.StoreDir),
		Age: n.cfg.HistoryWindow(), Bytes: n.cfg.HistoryBytes, Spare: n.alarms.SpareBytes,
	}
}
