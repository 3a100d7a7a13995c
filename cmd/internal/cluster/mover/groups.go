package mover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

// foundingAtOnce is the number of groups that are founded at the same time.
const foundingAtOnce = 32

// ofRule returns a rule's groups, including those that are being added.
func (v *view) ofRule(name string) (ids []uint64) {
	for id := uint64(1); id <= v.groups(); id++ {
		if v.ruleName(id) == name {
			ids = append(ids, id)
		}
	}
	for _, f := range v.Founding {
		if f.Group > v.groups() && f.Rule == name {
			ids = append(ids, f.Group)
		}
	}
	return ids
}

// CheckRules returns an error if the placement parameter may not be set to value. A nil value
// stands for deleting the parameter.
func (s *Service) CheckRules(value []byte) (err error) {
	v := s.read()
	var rules placement.Rules
	if value != nil {
		if rules, err = placement.Parse(value); err != nil {
			return err
		}
	}
	for id := uint64(1); id <= v.groups(); id++ {
		if name := v.ruleName(id); rules.Named(name).Name != name {
			return fmt.Errorf("%s.%s: the rule cannot be removed, because group %d belongs to it: keep the rule",
				placement.Parameter, name, id)
		}
	}
	return nil
}

// GroupsFor returns the groups in which a new vhost may be placed, and first adds groups if the
// vhost's rule has none. nil means any group.
func (s *Service) GroupsFor(ctx context.Context, vhost string) ([]uint64, error) {
	v, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	rule := v.rules.For(vhost)
	if !slices.ContainsFunc(v.ofRule(rule.Name), func(id uint64) bool { return s.serves(v, id) }) {
		if err := s.AddGroups(ctx, rule.Name, min(max(rule.Groups, 1), foundingAtOnce)); err != nil {
			return nil, err
		}
		v = s.read()
	}
	ids := slices.DeleteFunc(v.ofRule(rule.Name), func(id uint64) bool {
		g := s.set.Status(id)
		return !s.serves(v, id) || (g.Leader == 0 && s.unavailable(g))
	})
	switch len(ids) {
	case len(s.set.Data()):
		return nil, nil
	case 0:
		return nil, fmt.Errorf("no group of rule %s has a quorum: start the nodes that are down, or add a group", rule.Name)
	}
	return ids, nil
}

// RuleOf returns the rule of a new vhost, and the number of its groups.
func (s *Service) RuleOf(vhost string) (rule string, groups int) {
	v := s.read()
	rule = v.rules.For(vhost).Name
	return rule, len(v.ofRule(rule))
}

// serves reports whether a group is open on this node, and no longer being founded.
func (s *Service) serves(v *view, id uint64) bool {
	return id <= min(v.groups(), uint64(len(s.set.Data()))) && !v.founds(id) && (v.added[id] == "" || id <= v.Founded)
}

// AddGroups adds groups until a rule has the given number, and returns when they serve.
func (s *Service) AddGroups(ctx context.Context, rule string, total int) error {
	if err := s.set.ReadOnly(); err != nil {
		return err
	}
	for {
		if err := s.change(ctx, func(v *view) error { return s.reserve(v, rule, total) }); err != nil {
			return err
		}
		v := s.read()
		ids := v.ofRule(rule)
		if len(ids) >= total && !slices.ContainsFunc(ids, func(id uint64) bool { return !s.serves(v, id) }) {
			return nil
		}
		if !task.Sleep(ctx, stepInterval) {
			return errors.Join(errors.New("the new groups do not serve yet: repeat the request to wait for them"), ctx.Err())
		}
	}
}

// reserve assigns ids and initial voters to the next batch of groups that a rule still needs.
func (s *Service) reserve(v *view, name string, total int) error {
	rule := v.rules.Named(name)
	missing := total - len(v.ofRule(name))
	last := max(v.groups(), v.Founded)
	switch {
	case rule.Name != name:
		return fmt.Errorf("there is no rule %.70q in the global parameter %s", name, placement.Parameter)
	case missing <= 0:
		return nil
	case missing > placement.GroupsMax-int(last):
		return fmt.Errorf("the cluster has %d groups, and %d more would exceed the limit of %d", last, missing, placement.GroupsMax)
	case !s.announced(v) || v.unfounded():
		return nil // the caller tries again
	}
	c := s.withFounding(v)
	room, nodes := 0, holders(c)
	for _, g := range c.Groups[1:] {
		room -= len(g.Voters)
	}
	room += nodes * placement.NodeReplicasMax
	if missing*min(rule.Replicas, nodes) > room {
		return fmt.Errorf("%d more groups do not fit, because a node holds at most %d replicas: add nodes first",
			missing, placement.NodeReplicasMax)
	}
	for id := last + 1; id <= last+uint64(missing) && len(v.Founding) < foundingAtOnce; id++ {
		if err := s.found(v, &c, id, rule); err != nil {
			return err
		}
	}
	return nil
}

// unfounded reports whether the primary has added groups that this cluster has yet to place.
func (v *view) unfounded() bool { return v.groups() > v.Founded }

// holders returns the number of nodes that may hold replicas.
func holders(c placement.Cluster) (n int) {
	for _, node := range c.Nodes {
		if node.Weight > 0 && !node.Draining {
			n++
		}
	}
	return n
}

// withFounding is cluster, with the new groups that this node has not opened yet.
func (s *Service) withFounding(v *view) placement.Cluster {
	c := s.cluster(v)
	open := uint64(len(c.Groups))
	for _, f := range v.Founding {
		if f.Group >= open {
			c.Groups = append(c.Groups, placement.Group{ID: f.Group, Rule: f.Rule, Voters: f.Voters, Leader: f.Voters[0]})
		}
	}
	return c
}

// found chooses a group's first voters. A minority of them may be down, if no other nodes are left.
func (s *Service) found(v *view, c *placement.Cluster, id uint64, rule placement.Rule) error {
	voters := placement.FirstVoters(*c, rule)
	reachable := len(voters)
	wanted := min(rule.Replicas, holders(*c))
	for _, n := range c.Nodes {
		if len(voters) < wanted && n.Down > 0 && n.Weight > 0 && !n.Draining {
			voters = append(voters, n.ID)
		}
	}
	if reachable <= len(voters)/2 {
		return fmt.Errorf("only %d of the %d nodes that a group of rule %s needs can take a replica: start the other nodes, or free disk space", reachable, wanted, rule.Name)
	}
	v.Founding = append(v.Founding, founding{id, rule.Name, voters})
	v.Founded = id
	c.Groups = slices.DeleteFunc(c.Groups, func(g placement.Group) bool { return g.ID == id })
	c.Groups = append(c.Groups, placement.Group{ID: id, Rule: rule.Name, Voters: voters, Leader: voters[0]})
	return nil
}

// tendGroups is the leader's part in adding groups. On a primary it records the reserved groups,
// and reserves those that the rules ask for. On a standby it places those that the primary has
// recorded.
func (s *Service) tendGroups(ctx context.Context, v *view) error {
	if v.unfounded() {
		return s.change(ctx, s.placeRecorded)
	}
	if s.set.ReadOnly() != nil {
		return nil
	}
	var commands []byte
	for _, f := range v.Founding {
		if f.Group > v.groups() {
			commands = entry.Append(commands, &entry.Parameter{Name: groups.RuleParameter(f.Group), Value: f.Rule})
		}
	}
	if commands != nil {
		return s.set.Propose(groups.System, commands)
	}
	var err error
	for _, r := range v.rules {
		if len(v.ofRule(r.Name)) < r.Groups {
			err = errors.Join(err, s.change(ctx, func(v *view) error { return s.reserve(v, r.Name, r.Groups) }))
		}
	}
	return err
}

// placeRecorded chooses voters for the groups that came with the primary's log. It waits for all
// voters' records: one of them may have a group from an initial snapshot, and raises Founded.
func (s *Service) placeRecorded(v *view) error {
	if slices.ContainsFunc(s.set.Status(groups.System).Voters, func(id uint64) bool { return v.Nodes[id].Weight == 0 }) {
		return nil
	}
	c := s.withFounding(v)
	for v.unfounded() && len(v.Founding) < foundingAtOnce {
		id := v.Founded + 1
		if v.added[id] == "" || len(s.set.Status(id).Voters) > 0 {
			v.Founded = id // the group has existed since the cluster formed
		} else if err := s.found(v, &c, id, v.rule(id)); err != nil {
			return err
		}
	}
	return nil
}

// openGroups opens the groups that the system group has recorded, and founds those that this node
// is a first voter of.
func (s *Service) openGroups(ctx context.Context, v *view) error {
	if total := int(v.groups()); total > len(s.set.Data()) {
		err := s.o.Dir.SetGroups(total) // recorded first, so that a restart opens every group that has data
		if err == nil {
			err = s.set.Grow(total)
		}
		if err != nil {
			s.log.Error("cannot open a new Raft group", "error", err)
			<-ctx.Done() // one attempt and one log line in each stepTimeout
			return err
		}
	}
	var serving []uint64
	for _, f := range v.Founding {
		if f.Group > uint64(len(s.set.Data())) {
			continue
		}
		if ready, err := s.start(ctx, f, v.level); err != nil {
			return err
		} else if ready {
			serving = append(serving, f.Group)
		}
	}
	if serving == nil {
		return task.AgainIf(len(v.Founding) > 0)
	}
	return s.change(ctx, func(v *view) error {
		v.Founding = slices.DeleteFunc(v.Founding, func(f founding) bool { return slices.Contains(serving, f.Group) })
		return nil
	})
}

// start bootstraps a new group if this node is one of its initial voters. It reports whether this
// node leads the group and the group can take vhosts.
func (s *Service) start(ctx context.Context, f founding, level uint64) (ready bool, err error) {
	g, err := s.set.Raft(f.Group)
	if err != nil {
		return false, err
	}
	status := g.Status()
	if (status.LastIndex == 0 || status.Durability.Amnesia) && slices.Contains(f.Voters, s.set.Self()) {
		// A restarting node replays old states, which list groups as new that were founded long ago.
		if v, err := s.current(ctx); err != nil || !v.founds(f.Group) {
			return false, err
		}
		voters := map[uint64]string{}
		addresses := s.set.Status(groups.System).Addresses
		for _, id := range f.Voters {
			voters[id] = addresses[id]
		}
		return false, g.Found(ctx, voters)
	}
	switch {
	case !s.set.Leads(f.Group):
		return false, nil
	case s.set.ReadOnly() != nil || s.set.Level(f.Group) >= level: // a standby replays the level
		return true, nil
	}
	return false, s.set.Propose(f.Group, entry.Append(nil, &entry.LevelRaise{Level: uint8(level)}))
}
