package node

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/replication"
)

// newTimeline creates the service that searches the message history.
func newTimeline(n *Node) (*timeline.Service, error) {
	o := timeline.Options{
		Groups: n.groups, Store: n.store, FS: n.dir.FS(), Logger: n.log,
		IndexDir: n.dir.FS().PathJoin(n.dir.Path(datadir.HistoryDir), replication.HistoryIndexDir),
		Window:   func() time.Duration { return n.o.Live.Now().HistoryWindow() },
		Level:    n.levels.Reads(), MemoryShort: n.alarms.RoomForSearch, Replaying: n.o.Replaying,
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
		Spare: n.space.Spare, Borrowed: n.space.SetBorrowed,
		Limits: func() (time.Duration, int64) {
			now := n.o.Live.Now()
			return now.HistoryWindow(), now.HistoryBytes
		},
	}
}
