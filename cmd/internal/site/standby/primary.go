package standby

import (
	"context"
	"errors"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
)

// SeedsDir may hold temporary files that an earlier release has left. They are deleted at the start.
const SeedsDir = "link-seeds"

// CallPrimary sends a request to one node of a standby's primary after the other, until one succeeds.
func (s *Site) CallPrimary(ctx context.Context, path string, request, response any) error {
	err := errors.New("no node of the primary answers")
	if s.follow == nil {
		return err
	}
	for _, n := range s.follow.Sources() {
		if n.Error != "" || n.Answered.IsZero() { // the address may be another cluster's
			continue
		}
		if err = s.follow.Call(ctx, n.Address, path, request, response); err == nil {
			break
		}
	}
	return err
}

// serveLink serves the link port. Unless it is configured, it stays closed until the cluster is
// paired.
func (s *Site) serveLink(addRoutes func(*source.Server)) error {
	secure, err := s.linkServerTLS()
	if err != nil {
		return err
	}
	o := source.Options{
		Failover: s.failover,
		Node:     s.groups.Self(), CurrentLogs: s.logs, Identity: s.Identity, Notes: linkNotes{s}, Switch: s.switchover, Cuts: s.Cuts,
		Open: s.cfg.LinkTLSCA != "" && s.cfg.LinkServeTokenFile == "", Logger: s.log, Alert: s.health.Alert,
	}
	o.Site = s.o.Name
	o.Repairs = func() bool { return s.repairs.Load().Waits() }
	o.Avoided = s.o.Avoided
	o.LastBackup = s.o.LastBackup
	o.Entrances = func() string { return s.health.Fitness().Entrances }
	o.Clients = s.o.Addresses
	o.Trusted = s.o.Pairing.Trusted
	o.Seeds = source.NewSeeds(s.exporters, s.log)
	if err := s.dir.FS().RemoveAll(s.dir.Path(SeedsDir)); err != nil {
		return err
	}
	for _, t := range []struct {
		file string
		to   **source.Tokens
	}{{s.cfg.LinkServeTokenFile, &o.Read}, {s.cfg.LinkFenceTokenFile, &o.Fence}} {
		if t.file == "" {
			continue
		}
		if *t.to, err = source.OpenTokens(s.o.Host, t.file, s.log); err != nil {
			return err
		}
	}
	s.source = source.New(o)
	addRoutes(s.source)
	s.o.Node.ServeLink(s.o.Pairing.Guard(s.source), s.o.Pairing.Keyring().ShareTLS(secure))
	return nil
}

// LocalLog returns the handler from which a backup in this process reads. Call it after Start.
func (s *Site) LocalLog() http.Handler { return s.source.Local() }

// Identity returns what this node reports about its cluster to standbys.
func (s *Site) Identity() source.Identity {
	applied, _ := s.groups.System().State.Applied() // first, so that the state below is at least as new
	state := s.groups.Link(groups.System)
	id := source.Identity{
		Cluster:    s.o.Node.ClusterID(),
		Generation: state.Generation,
		Former:     state.Source,
		Role:       state.Role.String(),
		Fenced:     s.groups.Fenced(),
		Joining:    applied == 0,
	}
	if s.groups.IsStandby() { // also while it is waiting to become one
		id.Role = source.RoleStandby
	}
	return id
}

// Superseded reports whether another cluster has been promoted in place of this one, or is taking
// over in a switchover.
func (s *Site) Superseded() bool { return s.groups.Link(groups.System).Fence.Fenced }

// StandbyPositions returns the last entry of each group that each standby has reported, also for a standby
// that is unreachable.
func (s *Site) StandbyPositions() map[string]map[uint64]uint64 {
	positions := map[string]map[uint64]uint64{}
	for _, h := range s.groups.Node().Holds() {
		if kindOf(h.Name) == health.KindStandby {
			positions[h.Name] = h.Positions
		}
	}
	return positions
}

// linkNotes records the positions of standbys and backups.
type linkNotes struct{ s *Site }

// Note implements source.Notes.
func (x linkNotes) Note(reader, _ string, level uint64, positions []wire.Position) {
	if wire.IsBackup(reader) {
		after := map[uint64]uint64{}
		for _, p := range positions {
			if x.s.groups.Replica(p.Group) != nil {
				after[p.Group] = p.Index
			}
		}
		if len(after) > 0 {
			x.s.groups.Node().ReserveEverywhere(reader, x.s.o.Level, after)
		}
		return
	}
	for _, p := range positions {
		if x.s.groups.Replica(p.Group) != nil {
			x.s.groups.Node().Hold(reader, level, p.Group, p.Index)
			x.s.covered(reader, p.Group, p.Index)
		}
	}
}

// BackedUp records the time up to which a backup of this cluster can be restored.
func (x linkNotes) BackedUp(until int64) {
	x.s.o.BackedUp(until)
	x.s.o.BackupRuns(true)
}

// JobReported records the progress of an outside backup's job.
func (x linkNotes) JobReported(b *wire.Beat) { x.s.jobs.Note(b) }

// Done implements source.Notes.
func (x linkNotes) Done(reader string) {
	x.s.groups.Node().UnholdEverywhere(reader)
	x.s.o.BackupRuns(false)
}

// Held implements source.Notes.
func (x linkNotes) Held(reader string) *wire.Hold {
	for _, h := range x.s.groups.Node().Holds() {
		if h.Name == reader {
			return &wire.Hold{State: string(h.State), Holding: h.Holding, Reason: h.Reason, Held: h.Held, Left: h.Left}
		}
	}
	return nil
}

// Hurried implements source.Notes.
func (x linkNotes) Hurried(group uint64) bool {
	return x.s.gate.Wants(group) || x.s.waitsElsewhere(group)
}
