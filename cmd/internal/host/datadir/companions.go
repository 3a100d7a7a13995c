package datadir

import (
	"errors"
	"os"
	"strconv"

	"github.com/understudy-mq/understudy/replication/log"
)

// Companions returns the directories that must be of the same age as the log.
func (d *Dir) Companions() log.Companions {
	return log.Companions{Store: d.Path(StoreDir), Streams: d.Path(StreamsDir)}
}

// HasStreams reports whether any group has the directory of a stream.
func (d *Dir) HasStreams() (bool, error) {
	names, err := d.fs.List(d.Path(StreamsDir))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	for _, name := range names {
		if _, err := strconv.ParseUint(name, 10, 64); err != nil {
			continue // a mark, or the lost+found of a volume
		}
		if streams, err := d.fs.List(d.Path(StreamsDir, name)); len(streams) > 0 || err != nil {
			return err == nil, err
		}
	}
	return false, err
}
