package reconfigure

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/task"
)

// A rule (see config.IsRule) comes from a node's settings or from an import. The system group stores it in api.RulesParameter, and
// so carries it to every node, standby and backup. Each node adopts the stored rules that it does not set, and each data group's
// leader logs those that its state machine needs.

const (
	spreadTimeout = 5 * time.Second
	// spreadPause is short, because a consumer can lose a message to the default delivery limit in a fraction of a second.
	spreadPause = 10 * time.Millisecond
)

var groupRules = groups.NewQuery("rules", func(m *core.View, _ struct{}) config.GroupRules {
	return config.GroupRules{Timeout: m.ConsumerTimeout(), Quotas: m.Quotas(), Quorum: m.QuorumRules(), Clients: m.ClientRules()}
})

func (s *Service) storedRules() config.Rules {
	rules, _ := config.ParseRules([]byte(s.o.Groups.Parameter(api.RulesParameter))) // it may be missing
	return rules
}

// AdoptRules puts the stored rules into force on this node, and returns the rules that it sets itself.
func (s *Service) AdoptRules() config.Rules { return s.o.Live.Adopt(s.storedRules(), s.apply) }

// WithStoredRules returns a value for api.RulesParameter that has some new rules, and keeps the others.
func (s *Service) WithStoredRules(changes config.Rules) json.RawMessage {
	rules := s.storedRules()
	maps.Copy(rules, changes)
	value, _ := json.Marshal(rules) // it has only strings
	return value
}

// RulesTask stores the rules that this node sets, adopts the others, and gives them to the groups that it leads.
func (s *Service) RulesTask() task.Task {
	set := s.o.Groups
	step := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
		defer cancel()
		own := s.AdoptRules()
		if set.ReadOnly() != nil {
			return nil
		}
		led := slices.DeleteFunc(slices.Clone(set.Data()), func(id uint64) bool { return !set.Leads(id) })
		missing := s.propose(ctx, led)
		stored := s.store(own)
		rises := func(id uint64) bool { return set.Level(id) < max(feature.Floor, set.Level(groups.System)) }
		if s.hasRules(own) && slices.ContainsFunc(set.Data(), rises) {
			return task.After(spreadPause)
		}
		return task.AgainIf(len(missing) > 0 || !stored)
	}
	return task.Task{Name: "rules", Interval: time.Second, On: set.Changes(), Step: step}
}

func (s *Service) hasRules(own config.Rules) bool { return len(own) > 0 || len(s.storedRules()) > 0 }

func (s *Service) isNew(group uint64) bool { return s.o.Groups.Level(group) < feature.Floor }

// store proposes this node's rules to the system group, and reports whether nothing was left to propose. Only its leader does so,
// or nodes with different values would overwrite each other's without end.
func (s *Service) store(own config.Rules) (done bool) {
	set, stored := s.o.Groups, s.storedRules()
	wanted := maps.Clone(stored)
	maps.Copy(wanted, own)
	if maps.Equal(wanted, stored) || !set.Leads(groups.System) {
		return true
	}
	if !s.isNew(groups.System) {
		cmd := &entry.Parameter{Name: api.RulesParameter, Value: string(s.WithStoredRules(own))}
		_ = set.Propose(groups.System, entry.Append(nil, cmd)) // the task tries again
	}
	return false
}

// propose sends the rules to those of the groups that do not have them, and returns these.
func (s *Service) propose(ctx context.Context, ids []uint64) (missing []uint64) {
	set := s.o.Groups
	ids = slices.DeleteFunc(slices.Clone(ids), s.isNew)
	all, failed := groupRules.AskEach(ctx, set, ids, struct{}{})
	for _, id := range ids {
		has, wanted := all[id], s.o.Live.GroupRules(all[id])
		if !feature.ClientRules.In(set.Level(id)) {
			wanted.Clients = has.Clients
		}
		if failed[id] != nil || has != wanted {
			missing = append(missing, id)
		}
		if failed[id] == nil {
			proposeChange(set, id, &has.Timeout, &wanted.Timeout)
			proposeChange(set, id, &has.Quotas, &wanted.Quotas)
			proposeChange(set, id, &has.Quorum, &wanted.Quorum)
			proposeChange(set, id, &has.Clients, &wanted.Clients)
		}
	}
	return missing
}

func proposeChange(set *groups.Set, group uint64, has, wanted entry.Command) {
	if cmd := entry.Append(nil, wanted); !bytes.Equal(cmd, entry.Append(nil, has)) {
		_ = set.Propose(group, cmd) // the caller tries again
	}
}

// SpreadRules returns once all data groups have the rules, or at once if they cannot be changed.
func (s *Service) SpreadRules(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	if !s.hasRules(s.AdoptRules()) || s.o.Groups.ReadOnly() != nil {
		return nil
	}
	for ids := s.propose(ctx, s.o.Groups.Data()); len(ids) > 0; ids = s.propose(ctx, ids) {
		if !task.Sleep(ctx, spreadPause) {
			return fmt.Errorf("the rules have not reached group %d yet: see understudy problems, and try again", ids[0])
		}
	}
	return nil
}
