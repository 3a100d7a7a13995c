package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/certs"
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
)

// seedsDir holds snapshots that wait for standbys.
const seedsDir = "link-seeds"

// linkage is the node's part in the standby link: as a node of a source, and of a standby.
type linkage struct {
	server     *http.Server
	source     *source.Server // nil: no standby is served
	follow     *link.Link     // nil: no source is set
	conductor  *link.Conductor
	switchover *switchover
	reports    reports
	seeding    seedProgress
	degraded   degradation
	parked     atomic.Int64 // clients that wait for a promotion
	takeover   takeover
}

// close ends the link port.
func (l *linkage) close() error {
	if l.server == nil {
		return nil
	}
	return l.server.Close()
}

// startLink serves standbys and follows a source, as far as the settings say.
func (n *Node) startLink(work context.Context) error {
	n.linkage.takeover.work = work
	if err := n.serveLink(); err != nil {
		return err
	}
	if len(n.cfg.LinkSources()) == 0 {
		return nil
	}
	secure, err := n.linkClientTLS()
	if err != nil {
		return err
	}
	replicas := map[uint64]link.Replica{}
	for _, r := range n.groups.Locals() {
		replicas[r.ID] = &replica{n, r}
	}
	n.linkage.follow = link.New(link.Options{
		Addresses: n.cfg.LinkSources(), TokenFile: n.cfg.LinkTokenFile, TLS: secure,
		Name: func() string { return readerName(n.ClusterID()) }, Cluster: n.ClusterID, Groups: n.groups.All(), Replicas: replicas, Active: n.groups.IsStandby,
		Readable: n.readable, Level: n.membersLevel, Logger: n.log,
	})
	n.linkage.conductor = link.NewConductor(standbyCluster{n}, n.linkage.follow, n.log)
	n.recallReport()
	n.spawn(work, panics.Link, n.linkage.follow.Run)
	n.spawn(work, panics.Link, n.linkage.conductor.Run)
	n.spawn(work, panics.Link, n.watchPromotion)
	return nil
}

// readerName is a standby's name on its source: the same for all its nodes.
func readerName(cluster string) string { return "standby-" + cluster }

// serveLink serves the link port, if it is open.
func (n *Node) serveLink() error {
	if n.cfg.LinkAddress() == "" {
		return nil
	}
	secure, err := n.linkServerTLS()
	if err != nil {
		return err
	}
	o := source.Options{
		Node: n.cfg.NodeID, Logs: map[uint64]source.Log{}, Identity: n.linkIdentity, Notes: linkNotes{n}, Switch: n.linkage.switchover, Cuts: n.cuts,
		Open: n.cfg.LinkTLSCA != "" && n.cfg.LinkServeTokenFile == "", Logger: n.log,
	}
	exports := map[uint64]source.Exporter{}
	for _, r := range n.groups.Locals() {
		o.Logs[r.ID], exports[r.ID] = r.Raft(), r.Raft()
	}
	if o.Seeds, err = source.OpenSeeds(n.dir.Path(seedsDir), exports, n.log); err != nil {
		return err
	}
	o.Seeds.Room = n.roomForSeed
	for _, t := range []struct {
		file string
		to   **source.Tokens
	}{{n.cfg.LinkServeTokenFile, &o.Read}, {n.cfg.LinkFenceTokenFile, &o.Fence}} {
		if t.file == "" {
			continue
		}
		if *t.to, err = source.OpenTokens(t.file, n.log); err != nil {
			return err
		}
	}
	n.linkage.source = source.New(o)
	n.linkage.server = n.serveHTTP(protocolLink, n.linkage.source, secure, n.shares.Link)
	return nil
}

// roomForSeed refuses a snapshot for which the disk has no room: it is written here first, with all messages of streams.
func (n *Node) roomForSeed() error {
	r := n.alarms.gauges()
	var limit uint64
	for _, g := range n.groups.Locals() {
		limit += g.State.Files().Bytes()
	}
	minimum := n.alarms.limits.DiskBytes(r)
	if limit == 0 || r.DiskTotal == 0 || r.DiskFree >= limit+minimum {
		return nil
	}
	return fmt.Errorf("a snapshot has the messages of streams, %d MiB, and the disk of node %d has %d MiB free, of which %d are to stay free: make room, or ask another node",
		limit>>20, n.cfg.NodeID, r.DiskFree>>20, minimum>>20)
}

// linkServerTLS is TLS for the link port, nil for a plain one: with an authority, standbys have to show a certificate of it.
func (n *Node) linkServerTLS() (*tls.Config, error) {
	files := certs.Files{Cert: n.cfg.LinkTLSCert, Key: n.cfg.LinkTLSKey, CA: n.cfg.LinkTLSCA}
	switch {
	case files.Cert == "":
		return nil, nil
	case files.CA == "":
		return certs.Server(files, n.log)
	}
	return certs.Mutual(files, n.log)
}

// linkClientTLS is TLS towards the source, nil for a plain link.
func (n *Node) linkClientTLS() (*tls.Config, error) {
	return LinkTLS(certs.Files{Cert: n.cfg.LinkTLSCert, Key: n.cfg.LinkTLSKey, CA: n.cfg.LinkTLSCA}, n.log)
}

// LinkTLS is TLS towards a link port; nil without an authority is a plain link.
func LinkTLS(files certs.Files, logger *slog.Logger) (*tls.Config, error) {
	switch {
	case files.CA == "":
		return nil, nil
	case files.Cert == "":
		return certs.Client(files.CA, logger)
	}
	return certs.Mutual(files, logger)
}

// linkIdentity is what the node tells its standbys of itself.
func (n *Node) linkIdentity() source.Identity {
	s := n.groups.Link(groups.System)
	id := source.Identity{Cluster: n.ClusterID(), Generation: s.Generation, Former: s.Source, Role: s.Role.String(), Fenced: n.groups.Fenced()}
	if n.groups.IsStandby() { // also while it waits to become one
		id.Role = source.RoleStandby
	}
	return id
}

// fencedForGood says whether another cluster was promoted in this one's place, or it has handed over to one.
func (n *Node) fencedForGood() bool { return n.groups.Link(groups.System).Fence.Fenced }

// linkNotes takes down how far standbys are.
type linkNotes struct{ n *Node }

// Note implements source.Notes.
func (x linkNotes) Note(reader, _ string, level uint64, positions []wire.Position) {
	if wire.IsBackup(reader) {
		after := map[uint64]uint64{}
		for _, p := range positions {
			if _, ok := x.n.groups.Local(p.Group); ok {
				after[p.Group] = p.Index
			}
		}
		if len(after) > 0 {
			x.n.raft.Reserve(reader, x.n.level(), after)
		}
		return
	}
	for _, p := range positions {
		if _, ok := x.n.groups.Local(p.Group); ok {
			x.n.raft.Hold(reader, level, p.Group, p.Index)
			x.n.covered(reader, p.Group, p.Index)
		}
	}
}

// Done implements source.Notes.
func (x linkNotes) Done(reader string) { x.n.raft.Unhold(reader) }

// Held implements source.Notes.
func (x linkNotes) Held(reader string) *wire.Hold {
	for _, h := range x.n.raft.Holds() {
		if h.Name == reader {
			return &wire.Hold{State: string(h.State), Holding: h.Holding, Reason: h.Reason, Held: h.Held, Left: h.Left}
		}
	}
	return nil
}

// Hurried implements source.Notes.
func (x linkNotes) Hurried(group uint64) bool { return x.n.gate.Wants(group) }

// replica is a group of this node for the link.
type replica struct {
	n     *Node
	group *groups.Replica
}

// Standing implements link.Replica.
func (r *replica) Standing() link.Standing { return r.n.standing(r.group.ID) }

func (n *Node) standing(group uint64) link.Standing {
	var l core.Link
	var stamp int64
	if r, ok := n.groups.Local(group); ok {
		l, stamp = r.State.Link()
	}
	s := link.Standing{
		Role: link.Role(l.Role.String()), Leads: n.groups.Leads(group), Generation: l.Generation,
		Source: l.Source, SourceGeneration: l.SourceGeneration, Position: l.Position, Stamp: stamp,
		Switch: l.Switch, Accepted: l.SwitchState == core.SwitchAccepted, Cancelled: l.SwitchState == core.SwitchCancelled,
		Undone: l.SourceFence.Cancelled,
	}
	if l.Role == core.RolePromoted {
		s.Stamp = l.Stamp
	}
	if l.Diverged != 0 {
		s.Diverged = fmt.Sprintf("after entry %d the source had another state than this standby: one of them is damaged; a new seed is needed", l.Diverged)
	}
	if l.SourceFence.Fenced {
		s.Fence = l.SourceFence.Switch
	}
	return s
}

// Replay implements link.Replica.
func (r *replica) Replay(entries []entry.Replay) error {
	envelopes := make([][]byte, len(entries))
	for i := range entries {
		envelopes[i] = entry.AppendReplay(nil, &entries[i])
	}
	return r.group.Raft().Replay(entries[0].Position.Index, envelopes)
}

// Wait implements link.Replica.
func (r *replica) Wait(ctx context.Context, index uint64) {
	_ = r.group.Raft().Await(ctx, func() bool { return r.n.groups.Link(r.group.ID).Position.Index >= index })
}

// standbyCluster is the node's cluster for the conductor.
type standbyCluster struct{ n *Node }

var _ link.Cluster = standbyCluster{}

func (c standbyCluster) ID() string                          { return c.n.ClusterID() }
func (c standbyCluster) Groups() []uint64                    { return c.n.groups.All() }
func (c standbyCluster) Standing(group uint64) link.Standing { return c.n.standing(group) }
func (c standbyCluster) Serves() error                       { return c.n.Ready() }

// Propose implements link.Cluster.
func (c standbyCluster) Propose(group uint64, cmd entry.Command) error {
	return c.n.groups.ProposeLocal(group, cmd)
}

// Waits implements link.Cluster.
func (c standbyCluster) Waits() bool {
	return slices.ContainsFunc(c.n.groups.All(), func(g uint64) bool {
		return c.n.groups.Status(g).Standby && c.n.groups.Link(g).Role == core.RolePrimary
	})
}

// Begins implements link.Cluster.
func (c standbyCluster) Begins(group uint64) link.Beginning {
	if b, ok := seeded(c.n.dir, group); ok {
		return b
	}
	return link.Beginning{At: entry.Origin(), Fingerprint: core.EmptyFingerprint()}
}

// Hosts implements link.Cluster: this node's and, as soon as they have told, the others'.
func (c standbyCluster) Hosts() []string {
	if hosts := c.n.hosts(); len(hosts) > 0 {
		return hosts
	}
	return []string{c.n.clientAddress()}
}
