package relocate

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// record is a vhost's last move, as the system group stores it.
type record struct {
	Step   string   `json:"step"` // an api.VhostMove step; "" if the vhost was never asked to move
	From   uint64   `json:"from"`
	To     []uint64 `json:"to"`
	Origin uint64   `json:"origin"` // the number of the vhost's copy in From
	Number uint64   `json:"number"` // the number of the attempt, and of the new copy in To
	// Lineage identifies the log of the vhost's old group. Copied message contents are keyed by their
	// locations in that log.
	Lineage string `json:"lineage,omitempty"`
	Stalls  int    `json:"stalls,omitempty"` // attempts that were given up during their pause
	Failure string `json:"failure,omitempty"`
	Waiting string `json:"waiting,omitempty"`
	Since   int64  `json:"since"` // Unix ms
	// Missing lists the vhost's groups that lack its data, if no group has another complete copy.
	Missing []uint64 `json:"missing,omitempty"`
}

func (r *record) in(steps ...string) bool { return slices.Contains(steps, r.Step) }

// committed reports whether the vhost belongs to the new groups.
func (r *record) committed() bool {
	return r.in(api.VhostMoveSwitching, api.VhostMoveCleaning, api.VhostMoveDone)
}

// advancing reports whether the move is in progress and not being cancelled, so that it controls
// the vhost's old and new copies.
func (r *record) advancing() bool {
	return r.in(api.VhostMoveCopying, api.VhostMovePausing, api.VhostMoveSwitching, api.VhostMoveCleaning)
}

// serving returns the number of the vhost's copy that clients must use: the new one once the move
// is committed, and otherwise the old one.
func (r *record) serving() uint64 {
	if r.committed() {
		return r.Number
	}
	return r.Origin
}

func (r *record) fragments() entry.Fragments {
	if len(r.To) < 2 {
		return ""
	}
	return entry.FragmentsIn(r.To...)
}

// renew begins another attempt at the move, with a new number for the vhost's new copy. Numbers
// follow the clock, so that a promoted standby does not reuse one that it has lost.
func (r *record) renew(now time.Time) {
	r.Step = api.VhostMoveCopying
	r.Lineage = ""
	r.Number = max(r.Number+1, uint64(now.UnixMicro()))
}

// vhost is a registered vhost with the record of its last move.
type vhost struct {
	core.RegisteredVhost
	record
}

func decode(registered core.RegisteredVhost) vhost {
	v := vhost{RegisteredVhost: registered}
	_ = json.Unmarshal([]byte(registered.Relocation.Record), &v.record) // the record is empty, or valid JSON from save
	return v
}

func (v *vhost) origin() entry.CopyKey { return entry.CopyKey{ID: v.ID, Copy: v.Origin} }
func (v *vhost) target() entry.CopyKey { return entry.CopyKey{ID: v.ID, Copy: v.Number} }

// read returns a vhost as this node has applied it. Its ID is "" if the registry does not know it.
func (s *Service) read(id string) (v core.RegisteredVhost) {
	s.set.View(groups.System, func(m *core.View) { v = m.RegisteredVhostByID(id) })
	return v
}

// load returns a vhost with every change that was committed before the call.
func (s *Service) load(ctx context.Context, id string) (vhost, error) {
	err := s.catchUp(ctx, groups.System)
	return decode(s.read(id)), err
}

var errChanged = errors.New("another request has changed the move meanwhile")

// unchanged returns errChanged once this node knows a newer record of the vhost's move than v has.
func (s *Service) unchanged(v *vhost) error {
	if s.read(v.ID).Relocation != v.Relocation {
		return errChanged
	}
	return nil
}

// save edits the record of a vhost's move by compare-and-swap, and gives the vhost the groups that
// the record implies.
func (s *Service) save(ctx context.Context, v *vhost, edit func(*record)) error {
	r := v.record
	r.Waiting = ""
	edit(&r)
	text, _ := json.Marshal(r) // it holds only strings and numbers
	place := &entry.VhostPlace{ID: v.ID, Was: v.Relocation.Record, Group: r.From, Relocation: entry.Relocation{
		Record: string(text),
		Moving: r.advancing() || r.in(api.VhostMoveCancelling),
		Halted: r.in(api.VhostMovePausing, api.VhostMoveSwitching),
	}}
	if r.committed() {
		place.Group, place.Fragments = r.To[0], r.fragments()
	}
	if place.Record == place.Was {
		return nil
	}
	err := s.commit(ctx, groups.System, entry.Append(nil, place), func(context.Context) bool { return s.unchanged(v) != nil })
	if err != nil {
		return err
	}
	now := s.read(v.ID)
	if now.Relocation != place.Relocation {
		return errChanged
	}
	*v = decode(now)
	return nil
}
