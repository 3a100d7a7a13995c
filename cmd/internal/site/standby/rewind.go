package standby

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/splitfile"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/activity"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

// RewindDir holds the copies of stores during a rewind.
const RewindDir = "rewind"

// RewindOptions name the node of a former primary to rewind, and the promoted cluster.
type RewindOptions struct {
	Host    platform.Host
	Dir     *datadir.Dir // the stopped node's data directory
	Sources []string     // HOST:LINKPORT of the promoted cluster
	Token   string       // the path of the token file
	TLS     certs.Files
	Keys    *pairing.Keyring // a paired node's keys; may be nil
	To      string           // the new data directory; an existing one is removed
	Logger  *slog.Logger
	// Replayed is the former primary, if the node belongs to another standby of that cluster.
	Replayed string
}

// Rewound describes a finished rewind.
type Rewound struct {
	LinkBytes int64          `json:"link_bytes"` // received from the promoted cluster
	Bytes     int64          `json:"bytes"`      // the size of the rewound state
	Groups    []RewoundGroup `json:"groups"`
}

// RewoundGroup is the entry to which a group was rewound, and the entry of the state it started
// from.
type RewoundGroup struct {
	Group uint64 `json:"group"`
	Cut   uint64 `json:"cut"`
	From  uint64 `json:"from"`
}

// ErrNoRewind is wrapped by errors that a retry cannot fix: the node needs an initial snapshot.
var ErrNoRewind = errors.New("the node cannot be rewound")

// ErrLagged means that this node's log ends before the last entry that the promoted cluster
// replicated. Another node of the former primary has that entry.
var ErrLagged = errors.New("this node was lagging when its cluster was lost")

// Rewind creates in o.To the data directory of a standby's first node, at the cut: the last entry
// that the promoted cluster replicated from the former primary. It copies a checkpoint or image
// from before the cut, applies the node's own log up to the cut, and compares term, rolling hash
// and fingerprint with the promoted cluster's. The former directory keeps its content, and o.To
// appears only when it is complete. Errors: ErrNoRewind; ErrLagged; temporary ones, such as an
// unreachable cluster or a full disk.
func Rewind(ctx context.Context, o RewindOptions) (*Rewound, error) {
	standby := uuid.NewString()
	told, err := AskCuts(ctx, o, standby)
	if err != nil {
		return nil, err
	}
	return RewindTo(ctx, o, standby, told)
}

func (o *RewindOptions) clientTLS() (*tls.Config, error) {
	return linkClientTLS(startup.Primary{Addresses: o.Sources, TokenFile: o.Token, TLS: o.TLS}, o.Keys, o.Logger)
}

// standbyRefusal is the start of source.ReasonStandby in all releases. Their responses have no code
// that distinguishes this refusal from others.
const standbyRefusal = "this cluster is a standby itself"

// ErrNoPrimary is the refusal of CheckSources.
var ErrNoPrimary = errors.New("--source is not a primary")

// CheckSources returns ErrNoPrimary if the nodes that respond at o.Sources are only standbys or fenced.
// The operator has then confused the sites, and the node may have the only current copy.
func CheckSources(ctx context.Context, o RewindOptions) error {
	secure, err := o.clientTLS()
	if err != nil {
		return err
	}
	tap := link.NewTap(o.Host, uuid.NewString(), o.Token, secure)
	defer tap.Close()
	var refusal error
	for _, address := range o.Sources {
		answer, err := tap.Beat(ctx, address, wire.Beat{Done: true})
		isStandby := err != nil && strings.Contains(err.Error(), standbyRefusal)
		if err != nil && !isStandby { // a node may be prepared before it can reach its primary
			continue
		}
		if err == nil && !answer.Fenced {
			return nil
		}
		refusal = fmt.Errorf("%w: %s is a standby or a former primary, so this node may have the newest data. "+
			"Rejoin a node of the former primary instead", ErrNoPrimary, address)
	}
	return refusal
}

// AskCuts asks the promoted cluster for the last entries that it replicated from the former
// primary, and makes it retain its log for the standby with the given id. Errors other than
// ErrNoRewind are temporary.
func AskCuts(ctx context.Context, o RewindOptions, standby string) (link.Cuts, error) {
	secure, err := o.clientTLS()
	if err != nil {
		return link.Cuts{}, err
	}
	told, err := link.AskCuts(ctx, link.SeedOptions{
		Host: o.Host, Addresses: o.Sources, TokenFile: o.Token, TLS: secure, Reader: ReaderName(standby), Standby: standby,
		OtherStandby: o.Replayed != "",
	}, cmp.Or(o.Replayed, o.Dir.Identity().ClusterID))
	if errors.Is(err, link.ErrRefused) {
		err = fmt.Errorf("%w: %w", ErrNoRewind, err)
	}
	return told, err
}

// RewindTo rewinds a former primary's node to positions that the promoted cluster has already
// reported; see Rewind. standby is the new cluster id.
func RewindTo(ctx context.Context, o RewindOptions, standby string, told link.Cuts) (*Rewound, error) {
	r := &rewind{o: o, fs: o.Dir.FS(), part: o.To + ".part"}
	r.cuts = told.Cuts
	r.out.LinkBytes = told.Bytes
	if err := errors.Join(r.fs.RemoveAll(o.To), r.fs.RemoveAll(r.part), r.fs.MkdirAll(filepath.Join(r.part, SeedDir), 0o700)); err != nil {
		return nil, fmt.Errorf("rewind: %w", err)
	}
	defer renewCuts(ctx, o, standby)()
	files, err := r.files(ctx)
	if err != nil {
		return nil, errors.Join(err, r.fs.RemoveAll(r.part))
	}
	return &r.out, r.finish(&Seed{
		Standby: standby, Whole: true, Rewound: true, Source: told.Cluster,
		Seed: link.Fetched{Seed: wire.Seed{ID: uuid.NewString(), Cluster: told.Cluster, Generation: told.Generation, Files: files}},
	})
}

// cutsRenewal is the interval at which a rewinding node renews its log retention.
const cutsRenewal = 10 * time.Second

// renewCuts makes the promoted cluster retain its log until stop is called.
func renewCuts(ctx context.Context, o RewindOptions, standby string) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	go func() {
		defer panics.Recover(o.Logger, panics.Link, nil)
		for task.Sleep(ctx, cutsRenewal) {
			_, _ = AskCuts(ctx, o, standby) // the next attempt may succeed
		}
	}()
	return stop
}

// rewind is the state of one call of RewindTo.
type rewind struct {
	o    RewindOptions
	fs   vfs.FS
	part string // the new directory, until it is complete
	cuts []wire.Cut
	log  *log.Log
	out  Rewound
	// spoiled are the stores that turned out to be damaged.
	spoiled map[string]error
}

// finish records the rewound state as the standby's initial snapshot, and gives the new data
// directory its final name.
func (r *rewind) finish(s *Seed) error {
	if err := errors.Join(r.fs.RemoveAll(filepath.Join(r.part, RewindDir)),
		durable.SyncDir(r.fs, filepath.Join(r.part, SeedDir))); err != nil {
		return fmt.Errorf("rewind: %w", err)
	}
	if err := writeSeed(r.o.Dir.At(r.part), s); err != nil {
		return err
	}
	if err := durable.Rename(r.fs, r.part, r.o.To); err != nil {
		return fmt.Errorf("rewind: %w", err)
	}
	return nil
}

// files writes each group's snapshot as of the last entry that the promoted cluster replicated.
func (r *rewind) files(ctx context.Context) (files []wire.SeedFile, err error) {
	r.log, err = openStoppedLog(r.o.Dir, r.o.Logger)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoRewind, err)
	}
	defer func() { err = errors.Join(err, r.log.Close()) }()
	if r.o.Replayed != "" {
		if err := r.convertCuts(ctx); err != nil {
			return nil, err
		}
	}
	r.spoiled = map[string]error{}
	for {
		spoiled := len(r.spoiled)
		files, err := r.attempt(ctx)
		if err == nil || len(r.spoiled) == spoiled {
			return files, err
		}
		r.o.Logger.Warn("a checkpoint is damaged: rewinding from another one", "error", err)
	}
}

// attempt tries once to write all snapshots, without using the stores that are known to be damaged.
func (r *rewind) attempt(ctx context.Context) (files []wire.SeedFile, err error) {
	r.out = Rewound{LinkBytes: r.out.LinkBytes}
	from, err := r.choose()
	if err != nil {
		return nil, err
	}
	for i, dir := range r.o.Dir.Stores() {
		if len(from[dir]) == 0 {
			continue
		}
		copied := filepath.Join(r.part, RewindDir, strconv.Itoa(i))
		if err := errors.Join(r.fs.RemoveAll(copied), r.fs.RemoveAll(copied+streamsOf)); err != nil {
			return nil, fmt.Errorf("rewind: %w", err)
		}
		list, err := r.replay(ctx, dir, copied, from[dir])
		if store.IsDamage(err) {
			r.spoiled[dir] = err
		}
		if err != nil {
			return nil, err
		}
		files = append(files, list...)
	}
	slices.SortFunc(files, func(a, b wire.SeedFile) int { return int(a.Position.Group) - int(b.Position.Group) })
	return files, nil
}

// choose finds, for each group, the store with its newest state that is not beyond the last entry
// that the promoted cluster replicated.
func (r *rewind) choose() (from map[string][]wire.Cut, err error) {
	ids := make([]uint64, len(r.cuts))
	for i, c := range r.cuts {
		ids[i] = c.Former.Group
	}
	if want := r.o.Dir.Identity().Groups + 1; len(ids) != want {
		return nil, fmt.Errorf("%w: the new primary has %d groups, and this node %d", ErrNoRewind, len(ids), want)
	}
	if absent, _ := store.Absent(r.fs, r.o.Dir.Path(datadir.StoreDir), ids); len(absent) > 0 { // damage is reported below
		return nil, fmt.Errorf("%w: it has no replica of the groups %v", ErrNoRewind, absent)
	}
	states := map[string]map[uint64]uint64{}
	damage := []error(nil)
	for _, dir := range r.o.Dir.Stores() {
		at, err := store.Checkpointed(r.fs, dir, ids)
		if err = cmp.Or(r.spoiled[dir], err); err != nil {
			damage = append(damage, err)
			continue
		}
		states[dir] = at
	}
	from = map[string][]wire.Cut{}
	for _, c := range r.cuts {
		best, at := "", uint64(0)
		for _, dir := range r.o.Dir.Stores() {
			if x := states[dir][c.Former.Group]; x > at && x <= c.Former.Index {
				best, at = dir, x
			}
		}
		if best == "" {
			return nil, errors.Join(append([]error{fmt.Errorf("%w: it has no state of group %d at or before the cut, entry %d",
				ErrNoRewind, c.Former.Group, c.Former.Index)}, damage...)...)
		}
		if err := r.reaches(c, at); err != nil {
			return nil, err
		}
		from[best] = append(from[best], c)
		r.out.Groups = append(r.out.Groups, RewoundGroup{Group: c.Former.Group, Cut: c.Former.Index, From: at})
	}
	return from, nil
}

// reaches checks that the log has every entry from a saved state up to the rewind's target
// position.
func (r *rewind) reaches(c wire.Cut, from uint64) error {
	g := r.log.Group(c.Former.Group)
	first, err1 := g.FirstIndex()
	last, err2 := g.LastIndex()
	switch {
	case err1 != nil || err2 != nil:
		return fmt.Errorf("%w: %w", ErrNoRewind, errors.Join(err1, err2))
	case last < c.Former.Index:
		return fmt.Errorf("%w: its log of group %d ends at entry %d, and the cut is at %d: rewind another node of the former primary",
			ErrLagged, c.Former.Group, last, c.Former.Index)
	case from < c.Former.Index && from+1 < first:
		return fmt.Errorf("%w: its log of group %d starts at entry %d, but the checkpoint is at entry %d",
			ErrNoRewind, c.Former.Group, first, from)
	}
	return nil
}

// streamsOf is the suffix of the directory with a copied store's streams.
const streamsOf = "-streams"

// replay copies the store in dir, applies the log to the copy up to the target positions in cuts,
// and writes those groups' snapshots.
func (r *rewind) replay(ctx context.Context, dir, copied string, cuts []wire.Cut) (files []wire.SeedFile, err error) {
	if err := store.CopyImage(r.fs, dir, copied); err != nil {
		return nil, err
	}
	if err := store.LinkStreams(r.fs, r.o.Dir.Path(datadir.StreamsDir), copied+streamsOf); err != nil {
		return nil, fmt.Errorf("%w: the files of its streams: %w", ErrNoRewind, err)
	}
	failed := make(chan error, 1)
	db, err := store.Open(r.fs, copied, store.Options{
		Logger:  r.o.Logger,
		Streams: copied + streamsOf,
		Linked:  true,
		Fatal:   func(err error) { failed <- err },
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoRewind, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	for _, c := range cuts {
		file, err := r.group(ctx, db, c)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	select {
	case err := <-failed:
		return nil, err
	default:
		return files, nil
	}
}

// group advances a group to the rewind's target position, and writes its snapshot.
func (r *rewind) group(ctx context.Context, db *store.DB, c wire.Cut) (f wire.SeedFile, err error) {
	id := c.Former.Group
	g, err := db.Group(id, store.GroupOptions{Node: ^uint64(0), ReadEntry: r.log.Group(id).Bytes})
	if err != nil {
		return f, fmt.Errorf("%w: %w", ErrNoRewind, err)
	}
	if err := r.apply(ctx, g, c); err != nil {
		return f, err
	}
	if err := r.fits(g, c); err != nil {
		return f, fmt.Errorf("%w: group %d: %w", ErrNoRewind, id, err)
	}
	f = wire.SeedFile{Position: c.Here, Fingerprint: c.Fingerprint}
	f.Bytes, f.SHA256, err = writeSnapshot(ctx, splitfile.FS{FS: r.fs}, g, link.SeedPath(filepath.Join(r.part, SeedDir), id))
	if err != nil {
		return f, fmt.Errorf("%w: the state of group %d at the cut cannot be written: %w", ErrNoRewind, id, err)
	}
	r.out.Bytes += f.Bytes
	return f, nil
}

// rewindBytes is how many bytes of entries are read at a time.
const rewindBytes = 4 << 20

// apply applies the node's log to a group, up to the last entry that the promoted cluster
// replicated.
func (r *rewind) apply(ctx context.Context, g *store.Group, c wire.Cut) error {
	entries := r.log.Group(c.Former.Group)
	for began := time.Now(); ; {
		at, _ := g.Applied()
		if at >= c.Former.Index {
			return ctx.Err()
		}
		if time.Since(began) > 2*time.Second {
			began = time.Now()
			r.o.Logger.Info("rewinding", "group", c.Former.Group, "entry", at, "of", c.Former.Index)
		}
		list, err := entries.Entries(at+1, c.Former.Index+1, rewindBytes)
		if errors.Is(err, raft.ErrCompacted) || errors.Is(err, raft.ErrUnavailable) {
			err = fmt.Errorf("its log has no entry %d: %w", at+1, err)
		}
		for _, e := range list {
			if err == nil && e.GetType() == raftpb.EntryNormal {
				err = g.Apply(e.GetIndex(), e.GetTerm(), e.GetData())
			} else if err == nil {
				err = g.Apply(e.GetIndex(), e.GetTerm(), nil)
			}
		}
		if err != nil {
			return fmt.Errorf("%w: group %d: %w", ErrNoRewind, c.Former.Group, err)
		}
		g.Round()
		activity.Note(ctx, "rewinding")
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// fits checks that a rewound group has the log position and fingerprint that the promoted cluster
// has reported.
func (r *rewind) fits(g *store.Group, c wire.Cut) error {
	index, term := g.Applied()
	_, hash := g.RollingHash()
	if r.o.Replayed != "" { // the rolling hash also covers the index in the primary's log
		var at entry.Position
		g.View(func(m *core.View) { at = m.Link().Position })
		term, hash = at.Term, at.Hash
	}
	switch {
	case index != c.Former.Index || term != c.Former.Term || hash != c.Former.Hash:
		return fmt.Errorf("its log differs from the one that the new primary replicated: at entry %d it has term %d and rolling hash %016x, not term %d and %016x",
			index, term, hash, c.Former.Term, c.Former.Hash)
	case g.Fingerprint() != c.Fingerprint:
		return fmt.Errorf("its state at the cut differs: fingerprint %016x, not %016x", g.Fingerprint(), c.Fingerprint)
	}
	return nil
}

// writeSnapshot writes a group's snapshot to a file and syncs it.
func writeSnapshot(ctx context.Context, fs vfs.FS, g *store.Group, name string) (bytes int64, sha string, err error) {
	s, err := g.Snapshot()
	if err != nil {
		return 0, "", err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	out, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, "", err
	}
	sum := sha256.New()
	bytes, err = s.WriteWhole(io.MultiWriter(out, sum, activity.Writer(ctx, "rewinding")))
	return bytes, hex.EncodeToString(sum.Sum(nil)), errors.Join(err, out.Sync(), out.Close())
}
