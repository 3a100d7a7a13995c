package mover

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

const (
	register = "placement"
	// stateBytes limits the size of the encoded state, all of which is rewritten for every move.
	stateBytes = 63 << 10
)

// state is the part of placement that belongs to this cluster, and is not replicated to a standby.
type state struct {
	Balance *bool             `json:"balance,omitempty"` // nil until it is decided, which means off
	Nodes   map[uint64]member `json:"nodes,omitempty"`
	Moves   []intent          `json:"moves,omitempty"`
	// Founded is the highest data group that has been given its first voters. Founding has those of
	// them that do not serve yet.
	Founded  uint64     `json:"founded,omitempty"`
	Founding []founding `json:"founding,omitempty"`
}

// member is a node's record. Weight is 0 until the node has announced its settings.
type member struct {
	Zone     string `json:"zone,omitempty"`
	Weight   int    `json:"weight,omitempty"`
	Proxy    bool   `json:"proxy,omitempty"`
	Draining bool   `json:"draining,omitempty"`
	// ReplacedBy is the node that was added to replace this draining one, or 0.
	ReplacedBy uint64 `json:"replaced_by,omitempty"`
	// Active is false for a learner that waits for "nodes promote" in a cluster of fewer than
	// three.
	Active bool `json:"active,omitempty"`
}

// intent is a move in progress. The group's own membership says which step is next.
type intent struct {
	Group     uint64         `json:"group"`
	Kind      placement.Kind `json:"kind"`
	From      uint64         `json:"from,omitempty"`
	To        uint64         `json:"to,omitempty"`
	Reason    string         `json:"reason"`
	Since     int64          `json:"since"` // Unix ms; distinguishes the move from an earlier, equal one
	Cancelled bool           `json:"cancelled,omitempty"`
}

func (m intent) move() placement.Move {
	return placement.Move{Group: m.Group, Kind: m.Kind, From: m.From, To: m.To, Reason: m.Reason}
}

// founding is a new group with its first voters, the preferred leader first.
type founding struct {
	Group  uint64   `json:"group"`
	Rule   string   `json:"rule"`
	Voters []uint64 `json:"voters"`
}

func (st *state) balancing() bool { return st.Balance != nil && *st.Balance }

// moveOf returns the move in progress in a group, or nil.
func (st *state) moveOf(group uint64) *intent {
	if i := slices.IndexFunc(st.Moves, func(m intent) bool { return m.Group == group }); i >= 0 {
		return &st.Moves[i]
	}
	return nil
}

func (st *state) founds(group uint64) bool {
	return slices.ContainsFunc(st.Founding, func(f founding) bool { return f.Group == group })
}

// view is the system group's state as this node has applied it. A shared view is immutable; the
// method change edits a copy.
type view struct {
	state
	stored                string // state, encoded
	revision, fingerprint uint64
	cluster               string
	level                 uint64
	rules                 placement.Rules
	rulesText             string
	rulesErr              error    // why the parameter is invalid; an older release accepted any value
	added                 []string // the rule name of each group that was added later, otherwise ""
}

// groups returns the number of data groups.
func (v *view) groups() uint64 { return uint64(max(len(v.added), 1) - 1) }

// ruleName returns the name of a data group's rule.
func (v *view) ruleName(group uint64) string {
	if group < uint64(len(v.added)) && v.added[group] != "" {
		return v.added[group]
	}
	return placement.DefaultRule
}

func (v *view) rule(group uint64) placement.Rule { return v.rules.Named(v.ruleName(group)) }

// read returns the placement state as this node has applied it, or the last one while the system
// group is stuck.
func (s *Service) read() *view {
	s.set.TryView(groups.System, func(m *core.View) {
		old := s.view.Load()
		stored, revision := m.Register(register)
		if revision == old.revision && m.Fingerprint() == old.fingerprint && m.ClusterID() == old.cluster {
			return
		}
		v := *old
		v.revision = revision
		v.fingerprint = m.Fingerprint()
		v.cluster = m.ClusterID()
		v.level = m.Level()
		if stored != v.stored {
			v.stored, v.state = stored, decode(stored)
		}
		if text := m.Parameter("", placement.Parameter); text != v.rulesText {
			if v.rulesText, v.rules, v.rulesErr = text, nil, nil; text != "" {
				v.rules, v.rulesErr = placement.Parse([]byte(text))
			}
		}
		v.added = make([]string, groups.Recorded(m, len(s.set.Data()))+1)
		for id := range v.added {
			v.added[id] = m.Parameter("", groups.RuleParameter(uint64(id)))
		}
		s.view.Store(&v)
	})
	return s.view.Load()
}

func decode(stored string) (st state) {
	_ = json.Unmarshal([]byte(stored), &st) // the text is empty, or valid JSON from the method change
	if st.Nodes == nil {
		st.Nodes = map[uint64]member{}
	}
	return st
}

// current returns the placement state with everything that was committed before the call.
func (s *Service) current(ctx context.Context) (*view, error) {
	if err := s.catchUp(ctx, groups.System); err != nil {
		return nil, err
	}
	return s.read(), nil
}

// catchUp waits until this node has applied everything that a group has committed before the call.
// Unlike groups.Set.CatchUp, it also waits for the status of a group that has no replica here.
func (s *Service) catchUp(ctx context.Context, group uint64) error {
	g, err := s.set.Raft(group)
	if err != nil {
		return err
	}
	index, err := g.Committed(ctx)
	if err != nil || g.Await(ctx, func() bool { return g.Status().Applied >= index }) != nil {
		return errors.Join(s.set.NotServing(group), ctx.Err())
	}
	return nil
}

// change edits the state by compare-and-swap. It calls edit again if another change came first or
// might have, so edit must be idempotent.
func (s *Service) change(ctx context.Context, edit func(*view) error) error {
	for {
		old, err := s.current(ctx)
		if err != nil {
			return err
		}
		v := *old
		v.state = decode(old.stored)
		before, _ := json.Marshal(v.state) // it holds only strings and numbers
		if err := edit(&v); err != nil {
			return err
		}
		after, _ := json.Marshal(v.state)
		if bytes.Equal(before, after) {
			return nil
		}
		if len(after) > stateBytes && len(after) > len(before) {
			return fmt.Errorf("the record of nodes and moves would exceed %d bytes: wait until some moves have ended, or shorten the zones' names", stateBytes)
		}
		swap := &entry.LinkRegister{Cluster: v.cluster, Name: register, Revision: v.revision + 1, Value: after}
		if err := s.set.CommitLocal(ctx, groups.System, swap, func() bool { return s.read().revision > v.revision }); err != nil {
			return errors.Join(s.set.NotServing(groups.System), err)
		}
		s.woken.Wake()
		if s.read().stored == string(after) {
			return nil
		}
	}
}
