package datadir

import (
	"strings"

	"github.com/understudy-mq/understudy/replication/log"
)

// Companions returns the directories that must be of the same age as the log.
func (d *Dir) Companions() log.Companions {
	return log.Companions{Store: d.Path(StoreDir), Streams: d.Path(StreamsDir)}
}

// StreamsKnowSeveralLogs reports whether more than one log has left its mark beside the streams.
func (d *Dir) StreamsKnowSeveralLogs() bool {
	names, _ := d.FS().List(d.Path(StreamsDir)) // a node without streams may have no such directory
	logs := map[string]bool{}
	for _, name := range names {
		if id, _, _ := strings.Cut(name, "-"); strings.HasSuffix(name, ".reached") {
			logs[id] = true
		}
	}
	return len(logs) > 1
}
