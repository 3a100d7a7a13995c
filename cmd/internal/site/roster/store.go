package roster

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/linkmode"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

const (
	commitTimeout = 4 * time.Second
	// absentAfter is the silence after which a standby no longer counts as connected.
	absentAfter = 5 * time.Second
)

// View is a node's copy of the list. Do not change it.
type View struct {
	List
	// Names is the value of api.ModeSites.
	Names []string

	stored stored
}

// stored has the parameters of the system group from which a View is made.
type stored struct{ sites, mode, deployment string }

// Store reads and changes the list in the system group.
type Store struct {
	set  *groups.Set
	last atomic.Pointer[View]
}

// NewStore returns a Store.
func NewStore(set *groups.Set) *Store {
	s := &Store{set: set}
	s.last.Store(new(View))
	return s
}

// Last returns the result of the latest read, and takes no lock.
func (s *Store) Last() *View { return s.last.Load() }

// Read returns the list as this node has applied it. While the system group is stuck, it returns Last.
func (s *Store) Read() *View {
	s.set.TryView(groups.System, s.load)
	return s.Last()
}

// Await is Read for a decision that an outdated list would make unsafe. It waits for a group that is stuck.
func (s *Store) Await() *View {
	s.set.View(groups.System, s.load)
	return s.Last()
}

func (s *Store) load(m *core.View) {
	now := stored{m.Parameter("", core.ParameterSites), m.Parameter("", api.ModeParameter), m.Deployment()}
	if now == s.Last().stored {
		return
	}
	v := &View{List: now.list(), stored: now}
	if now.deployment != "" {
		v.Names, _ = linkmode.Sites([]byte(now.mode)) // the parameter may be missing
	}
	s.last.Store(v)
}

func (x stored) list() (l List) {
	_, text, _ := strings.Cut(x.sites, " ")
	_ = json.Unmarshal([]byte(text), &l) // the parameter may be missing
	if l.Deployment != x.deployment {    // standbys must not give up their data for a restored cluster's older one
		return List{Revision: l.Revision, Deployment: x.deployment}
	}
	return l
}

func (l *List) encode() string {
	text, _ := json.Marshal(l) // the type has nothing that can fail
	return fmt.Sprintf("%020d %s", l.Revision, text)
}

// Change applies an idempotent edit to a primary's list, and appoints the successor.
func (s *Store) Change(ctx context.Context, edit func(*List)) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	for {
		was := s.Await()
		next := was.stored.list()
		edit(&next)
		if !s.set.IsStandby() {
			f := s.facts(was.Names)
			next.Appoint(f)
			s.noteMode(ctx, &next, was, f)
		}
		if next.encode() == was.encode() {
			return nil
		}
		if err := s.set.ReadOnly(); err != nil {
			return err
		}
		next.checkChange(&was.List)
		next.Revision++
		cmd := entry.Append(nil, &entry.Parameter{Name: core.ParameterSites, Value: next.encode()})
		if err := s.set.Commit(ctx, groups.System, cmd, func() bool { return s.Await().Revision > was.Revision }); err != nil {
			return fmt.Errorf("the list of sites cannot be changed now: %w", err)
		}
	}
}

// noteMode updates the default of the replication mode, and the standby that the mode requires.
func (s *Store) noteMode(ctx context.Context, l *List, was *View, f Facts) {
	switch {
	case !l.hasPartner():
		l.SynchronousIn = ""
	case (!was.hasPartner() || f.Guarded) && feature.SynchronousPairs.In(s.set.Level(groups.System)):
		l.SynchronousIn = l.Deployment // with automatic failover too, or its end would make the pair asynchronous
	}
	if s.set.Now(groups.System).UnixMilli() > l.ChangesUntil {
		l.ChangesUntil = 0
	}
	changed := was.ChangesUntil != 0 && l.ChangesUntil == 0
	if changed { // the standby may have been left out meanwhile
		l.Required = ""
	}
	required := l.required(f, len(s.set.Data()), linkmode.Blocks(was.stored.mode, l.Default))
	if required == l.Required {
		return
	}
	l.Required = ""
	l.RequiredAfter = nil
	if required == "" {
		return
	}
	if after, err := s.committed(ctx); err == nil { // otherwise the next change tries again
		l.Required = required
		l.RequiredAfter = after
	}
}

// committed returns the commit index of each data group. Read after the gates, it covers all that was confirmed before
// them. A group's status would not, because it can be older than its gate.
func (s *Store) committed(ctx context.Context) (indexes map[uint64]uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout/2)
	defer cancel()
	indexes = map[uint64]uint64{}
	for _, id := range s.set.Data() {
		if indexes[id], err = s.set.CatchUp(ctx, id); err != nil {
			return nil, err
		}
	}
	return indexes, nil
}

// facts returns what this node of the primary knows about the standbys.
func (s *Store) facts(names []string) Facts {
	f := Facts{Names: names, Guarded: s.set.Link(groups.System).Guard.On()}
	for _, id := range s.set.Data() {
		if l := s.set.Link(id); l.Confirms != entry.GateOff {
			f.Gates = append(f.Gates, ClusterOf(l.ConfirmsFor))
		}
	}
	if len(names) == 0 { // the connections matter only among chosen sites
		return f
	}
	for _, h := range s.set.Node().Holds() {
		if h.Silent < absentAfter.Seconds() {
			f.Connected = append(f.Connected, ClusterOf(h.Name))
		}
	}
	return f
}

// ReaderPrefix and its cluster's id make the name under which a standby reads the primary's log.
const ReaderPrefix = "standby-"

// ClusterOf returns the cluster of the standby that reads under a name.
func ClusterOf(reader string) string { return strings.TrimPrefix(reader, ReaderPrefix) }
