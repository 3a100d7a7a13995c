package streams

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

// Expendable implements replication.Options.Expendable. A snapshot has no messages of streams, so
// the other voters must confirm that they have them.
func (f *Fetcher) Expendable(ctx context.Context, dir *datadir.Dir, group uint64) int64 {
	r, local := f.groups.Local(group)
	if !local {
		return 0
	}
	streams := int64(r.State.Files().Bytes())
	if streams > 0 && f.MayRetire(ctx, group, f.groups.Self()) != nil {
		return 0
	}
	sizes, _ := dir.Usage() // files that cannot be listed do not count
	return sizes[datadir.LogDir] + sizes[datadir.StoreDir] + sizes[datadir.ImagesDir] + streams
}
