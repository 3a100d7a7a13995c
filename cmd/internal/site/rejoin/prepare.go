package rejoin

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/activity"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/durable"
)

const (
	// nextDir receives the former primary's state after it is rewound to the point of the failover.
	nextDir = "rejoin-next"
	// tailPrefix starts the name of a file with unreplicated messages.
	tailPrefix = datadir.LostTailPrefix
)

func tailFile(cluster string) string { return tailPrefix + cluster + ".jsonl" }

// clusterFiles are the files that a rejoin moves aside, because they belong to the node's cluster
// and not to its host.
var clusterFiles = []string{
	datadir.LogDir, datadir.StoreDir, datadir.StreamsDir, datadir.ImagesDir,
	standby.SeedFile, standby.SeedDir, standby.SeedsDir, standby.PromotionFile,
}

// Export writes the publishes in a former primary's log that follow the cuts, the last entries that
// the standby replicated. It returns the groups for which the node has that part of the log. It
// calls advanced for each record that it reads.
type Export func(former *datadir.Dir, cuts map[uint64]uint64, to io.Writer, advanced func()) (examined []uint64, err error)

// preparation converts a node's data directory after it has stopped as a former primary, and before
// it starts as a standby.
type preparation struct {
	*record
	host   platform.Host
	dir    *datadir.Dir
	cfg    *config.Config
	log    *slog.Logger
	export Export
	// waiting receives the reason why the node does not serve, whenever that changes.
	waiting func(reason string)
}

// Prepare carries out the remaining steps of a rejoin that the node has accepted, and returns its place in
// the new standby cluster. It changes nothing on a node that has never rejoined. If export is
// nil, old data is never removed. waiting is called with the reason for any delay.
func Prepare(
	ctx context.Context, host platform.Host, dir *datadir.Dir, cfg *config.Config, export Export, log *slog.Logger, waiting func(string),
) (place startup.Rejoin, err error) {
	r, err := readRecord(dir)
	if err != nil {
		return place, err
	}
	if r == nil {
		return inheritance(dir)
	}
	if err := r.finishUndo(dir); err != nil {
		return place, err
	}
	if r.abandoned(dir) {
		return r.keepLink(dir)
	}
	place = startup.Rejoin{Node: r.Node, Address: r.Plan.Members[r.Node], Groups: r.Groups, Sources: r.Sources, Overrides: !r.Configured}
	place.Peers = slices.DeleteFunc(slices.Sorted(maps.Keys(r.Plan.Members)), func(id uint64) bool { return id == r.Node })
	if err := standby.RedirectSeed(dir, r.Primary, r.Plan.Standby); err != nil || dir.Identity().ClusterID == r.Plan.Standby {
		return place, err
	}
	p := preparation{r, host, dir, cfg, log, export, waiting}
	if err := p.run(ctx); err != nil {
		return place, fmt.Errorf("cannot rejoin as a standby: %w (the next start continues; the old data is in %s)", err, dir.Path(formerDir))
	}
	return place, nil
}

// abandoned reports whether an operator has taken the node out of the plan.
func (r *record) abandoned(dir *datadir.Dir) bool {
	id := dir.Identity().ClusterID
	return !dir.Fresh() && id != r.Plan.Standby && (id != r.Left || r.Undone != "")
}

// keepLink is for a node that an operator has taken out of the plan, by recover. The node still
// needs the addresses that rejoins have supplied: a standby cannot be promoted without them.
func (r *record) keepLink(dir *datadir.Dir) (startup.Rejoin, error) {
	kept := startup.Rejoin{Groups: dir.Identity().Groups}
	keys, err := pairing.Open(dir)
	if err == nil && !keys.Paired() {
		kept.Sources = r.Sources
	}
	return kept, err
}

func (p *preparation) run(ctx context.Context) error {
	p.waiting("the node is rejoining as a standby: it moves its data aside, and exports its unreplicated messages")
	if !p.dir.Fresh() {
		// Data that is set aside cannot give its space back, and the export reads its whole log.
		if err := replication.RemoveHistory(p.dir.FS(), p.dir.Path(datadir.LogDir), p.dir.Path(datadir.HistoryDir)); err != nil {
			p.log.Warn("cannot remove the former primary's message history", "error", err)
		}
		if err := p.dir.SetAside(filepath.Join(formerDir, p.Left), clusterFiles); err != nil {
			return err
		}
	}
	if p.Left != p.Former { // the standby of a replaced plan has nothing to export
		if err := p.dir.Replace(filepath.Join(formerDir, p.Left, exportedFile), nil); err != nil {
			return err
		}
	}
	first := p.Node == p.Plan.First
	if err := p.useFormer(ctx, first); err != nil {
		return err
	}
	if err := p.dir.FS().RemoveAll(p.dir.Path(nextDir)); err != nil {
		return err
	}
	return p.dir.Claim(datadir.Identity{
		NodeID:    p.Node,
		Groups:    p.Groups,
		ClusterID: p.Plan.Standby,
		Joined:    !first,
		Balance:   first && p.Plan.Balance,
	})
}

// useFormer exports the unreplicated messages from the former primary's data. On the new standby's
// first node, it also rewinds that data to make the initial snapshot.
func (p *preparation) useFormer(ctx context.Context, first bool) error {
	former, err := p.dir.OpenAside(filepath.Join(formerDir, p.Former))
	removed := errors.Is(err, datadir.ErrNoData) && p.Left != p.Former // deleted after an earlier plan had exported it
	switch {
	case removed && first:
		return standby.ExpectSeed(p.dir, p.Primary, p.Plan.Standby)
	case removed:
		return nil
	case err != nil:
		return err
	}
	defer former.Close()
	if p.Replayed != "" {
		if err := standby.MarkReplayed(former, p.Replayed); err != nil {
			return err
		}
	}
	if err := p.exportTail(ctx, former); err != nil {
		p.log.Error("cannot export the unreplicated messages: the old data is kept until you remove it",
			"directory", former.Path(), "error", err)
		if err := former.Replace(failedFile, nil); err != nil {
			return err
		}
	}
	if !first {
		return nil
	}
	return p.seed(ctx, former)
}

// exportTail writes the unreplicated messages to a file, if there are any.
func (p *preparation) exportTail(ctx context.Context, former *datadir.Dir) error {
	fs := p.dir.FS()
	if _, err := fs.Stat(former.Path(exportedFile)); err == nil || p.export == nil {
		return nil
	}
	part := p.dir.Path("rejoin-export")
	name := p.dir.Path(tailFile(p.Former))
	f, err := fs.Create(part, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriter(f)
	examined, err := p.export(former, p.Cuts, buffered, func() { activity.Note(ctx, "examining the end of its log") })
	err = errors.Join(err, buffered.Flush(), f.Sync(), f.Close())
	info, statErr := fs.Stat(part)
	switch err = errors.Join(err, statErr); {
	case err != nil || info.Size() == 0:
		err = errors.Join(err, fs.Remove(part))
	case p.Lossless:
		err = durable.Rename(fs, part, name)
		p.log.Info("the former primary had unreplicated messages, and had confirmed none of them", "file", name)
	default:
		err = durable.Rename(fs, part, name)
		p.log.Warn("the former primary had unreplicated messages", "file", name)
	}
	if err != nil {
		return err
	}
	return p.markExported(former, examined)
}

// markExported records the groups whose unreplicated messages were exported. If the log of another
// group starts after the cut, only the old state has that group's messages, and is marked to be kept.
func (p *preparation) markExported(former *datadir.Dir, examined []uint64) error {
	unexamined := func(g uint64) bool { return g != groups.System && !slices.Contains(examined, g) }
	if !p.Lossless && slices.ContainsFunc(slices.Collect(maps.Keys(p.Quorums)), unexamined) {
		p.log.Warn("the log does not reach back to the first unreplicated entry: the old data is kept until you remove it",
			"directory", former.Path())
		if err := former.Replace(keptFile, nil); err != nil {
			return err
		}
	}
	list, _ := json.Marshal(examined) // it holds only numbers
	return former.Replace(exportedFile, list)
}

// seed makes the new standby's initial snapshot by rewinding the node's old data, or else arranges
// for the node to download one. It waits while the primary is unreachable.
func (p *preparation) seed(ctx context.Context, former *datadir.Dir) error {
	if _, err := p.dir.FS().Stat(p.dir.Path(standby.SeedFile)); err == nil {
		return nil
	}
	keys, err := pairing.OpenFor(p.dir, p.cfg)
	if err != nil {
		return err
	}
	o := standby.RewindOptions{
		Host: p.host, Dir: former, Sources: p.Sources, Token: tokenFile(p.cfg), TLS: tlsFiles(p.cfg), Keys: keys,
		To: p.dir.Path(nextDir), Logger: p.log, Replayed: p.Replayed,
	}
	cuts, err := standby.AskCuts(ctx, o, p.Plan.Standby)
	for pauses := task.Doubling(offerInterval, callTimeout); err != nil && !errors.Is(err, standby.ErrNoRewind); {
		remedy := "Start the primary, or repair the network. " + WayBack(p.dir)
		p.log.Warn("cannot reach the new primary to rewind; trying again", "error", err, "remedy", remedy)
		p.waiting("the node is rejoining as a standby, and waits for the primary at " + strings.Join(p.Sources, ", ") + ". " + remedy)
		if !task.Sleep(ctx, pauses.NextBackOff()) {
			return err
		}
		cuts, err = standby.AskCuts(ctx, o, p.Plan.Standby)
	}
	if err == nil {
		p.waiting("the node is rejoining as a standby, and rewinds its data")
		_, err = standby.RewindTo(ctx, o, p.Plan.Standby, cuts)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		p.log.Warn("cannot rewind: downloading an initial snapshot instead", "reason", err)
		return standby.ExpectSeed(p.dir, p.Primary, p.Plan.Standby)
	}
	p.log.Info("rewound to the promotion")
	if err := p.dir.FS().RemoveAll(p.dir.Path(standby.SeedDir)); err != nil { // an interrupted attempt may have left files
		return err
	}
	next := p.dir.At(o.To)
	record, err := next.ReadFile(standby.SeedFile)
	if err = errors.Join(err, next.Clone(standby.SeedDir, p.dir)); err != nil {
		return err
	}
	return p.dir.Replace(standby.SeedFile, record)
}

// LostTails returns the paths of the files with this node's unreplicated messages, except those
// that are known to contain no confirmed one. If the export has failed, the old data takes its place.
func (s *Service) LostTails() (paths []string) {
	names, _ := s.o.Dir.FS().List(s.o.Dir.Path()) // monitoring reports a broken disk elsewhere
	for _, name := range slices.Sorted(slices.Values(names)) {
		unconfirmed := func(p predecessor) bool { return p.Lossless && name == tailFile(p.Cluster) }
		if strings.HasPrefix(name, tailPrefix) && !slices.ContainsFunc(s.joined.predecessors(), unconfirmed) {
			paths = append(paths, s.o.Dir.Path(name))
		}
	}
	for _, p := range s.joined.predecessors() {
		if failed, _ := s.o.Dir.Has(filepath.Join(formerDir, p.Cluster, failedFile)); failed && !p.Lossless {
			paths = append(paths, s.o.Dir.Path(formerDir, p.Cluster))
		}
	}
	return paths
}
