package salvage

import (
	"context"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/store"
)

// These directories exist while a group's whole log is replayed.
const (
	replayedStore   = datadir.StoreDir + ".part"
	replayedStreams = datadir.StreamsDir + ".part"
)

// fillFromLog closes the streams' gaps if the log is complete from its start. Only a replay can tell which
// publish has got which offset.
func (g *replica) fillFromLog(ctx context.Context) error {
	if first, _ := g.entries.FirstIndex(); first != 2 || len(g.state.Files().Missing()) == 0 {
		return nil
	}
	remove := func() error { return errors.Join(g.Dir.Discard(replayedStore), g.Dir.Discard(replayedStreams)) }
	if err := remove(); err != nil {
		return err
	}
	second := *g.run
	second.Report = Report{} // the entries at which this replay ends are no loss
	err := second.withStoreAndStreams(replayedStore, replayedStreams, func(db *store.DB) error {
		replayed, err := second.openReplica(db, g.id)
		if err != nil {
			return err
		}
		if err := replayed.state.ApplyConf(1, 1, g.state.Conf()); err != nil {
			return err
		}
		if err := replayed.replay(ctx); err != nil {
			return err
		}
		return fillStreams(ctx, g.state.Files(), replayed.state.Files())
	})
	return errors.Join(err, remove())
}
