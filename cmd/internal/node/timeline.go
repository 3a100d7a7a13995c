package node

import (
	"errors"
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
		Window: n.cfg.HistoryWindow(), Level: n.levels.reads, MemoryShort: n.alarms.roomForSearch, Replaying: n.o.Replaying,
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
		Age: n.cfg.HistoryWindow(), Bytes: n.cfg.HistoryBytes, Spare: n.alarms.spareBytes,
	}
}

// roomForSearch returns an error if a search of the message history might raise the memory alarm.
func (a *alarms) roomForSearch() error {
	r := a.gauges()
	if limit := a.limits().MemoryBytes(r); limit > 0 && r.MemoryUsed > limit/10*9 {
		return errors.New("the node is close to its memory alarm: search a standby or a backup")
	}
	return nil
}
