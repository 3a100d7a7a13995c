package datadir

import "github.com/understudy-mq/understudy/replication/log"

// Companions returns the directories that must be of the same age as the log.
func (d *Dir) Companions() log.Companions {
	return log.Companions{Store: d.Path(StoreDir), Streams: d.Path(StreamsDir)}
}
