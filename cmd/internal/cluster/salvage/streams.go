package salvage

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
)

// Gap is a range of a stream's offsets whose messages are lost.
type Gap struct {
	Stream string `json:"stream"` // with its vhost
	First  uint64 `json:"first"`
	Last   uint64 `json:"last"`
}

// mendStreams turns the damaged blocks of streams into gaps, and fills the gaps from the replica's other files.
func (g *replica) mendStreams(ctx context.Context) error {
	files := g.state.Files()
	if err := files.Check(func(int) error { return ctx.Err() }); err != nil {
		return err
	}
	return cmp.Or(g.state.FillOwnGaps(files.Fill), g.Disk.failure())
}

// searchAside fills gaps from the stream files that were set aside, even if the store that lists them is unreadable.
func (g *replica) searchAside() error {
	for _, name := range g.asideDirs {
		dir := g.Dir.Path(name, datadir.StreamsDir, strconv.FormatUint(g.id, 10))
		if err := g.state.Files().FillFromCopy(dir); err != nil {
			return err
		}
	}
	return g.Disk.failure()
}

// giveUpGaps lists the messages that the streams still lack.
func (g *replica) giveUpGaps() {
	g.state.GiveUpOwed()
	for _, l := range slices.Backward(g.state.Files().Missing()) {
		g.state.View(func(m *core.View) { g.Streams = append(g.Streams, Gap{m.StreamName(l.Stream), l.From, l.To - 1}) })
	}
}
