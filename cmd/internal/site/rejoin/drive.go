package rejoin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

// register is the key under which the system group stores the progress of a rejoin.
const register = "rejoin"

// pairAnew returns the remedy for another site that cannot rejoin.
func (s *Service) pairAnew() string {
	const remedy = "To set up that site anew, start its nodes with empty data directories"
	if s.o.Config.Sites != "" {
		return remedy
	}
	return remedy + " and an invitation: understudy standby invite"
}

// progress is the promoted cluster's replicated record of a rejoin.
type progress struct {
	Former  string   `json:"former"`
	Revival uint64   `json:"revival,omitempty"` // this cluster's generation, if it was revived
	Plan    *plan    `json:"plan,omitempty"`
	Links   []string `json:"links,omitempty"`   // the former primary's link addresses, as its nodes report them
	Sources []string `json:"sources,omitempty"` // this cluster's link addresses
	Final   bool     `json:"final,omitempty"`   // the plan is not replaced any more
	Started bool     `json:"started,omitempty"` // the plan's first node has run as a standby
	State   string   `json:"state"`
	Reason  string   `json:"reason,omitempty"`
}

// load returns the stored progress of the latest former primary's rejoin, and that value's
// revision. State is api.RejoinNone if no rejoin was requested.
func (s *Service) load() (p progress, revision uint64, ok bool) {
	var value string
	ok = s.groups.TryView(groups.System, func(m *core.View) { value, revision = m.Register(register) })
	own := s.groups.Link(groups.System)
	none := progress{Former: own.Source, State: api.RejoinNone}
	if own.Revived() {
		none.Revival = own.Generation.Number
	}
	if json.Unmarshal([]byte(value), &p) != nil || p.Former != none.Former || p.Revival != none.Revival {
		p = none
	}
	return p, revision, ok
}

// save commits the rejoin's progress, and reports whether it is the stored value now.
func (s *Service) save(ctx context.Context, p *progress, revision uint64) bool {
	return s.swap(ctx, register, p, revision)
}

// swap replaces the value of a register that is at a revision, and reports whether it is the stored value now.
func (s *Service) swap(ctx context.Context, name string, content any, revision uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	value, _ := json.Marshal(content) // it cannot fail
	var stored string
	_ = s.groups.CommitLocal(ctx, groups.System, &entry.LinkRegister{
		Cluster: s.o.Dir.Identity().ClusterID, Name: name, Revision: revision + 1, Value: value,
	}, func() bool {
		var now uint64
		s.groups.View(groups.System, func(m *core.View) { stored, now = m.Register(name) })
		return now > revision
	})
	return stored == string(value)
}

// Status returns how far the former primary is with rejoining.
func (s *Service) Status() api.Rejoin {
	p, _, _ := s.load()
	if p.State == api.RejoinNone {
		return api.Rejoin{State: p.State}
	}
	status := api.Rejoin{State: p.State, Reason: p.Reason, Former: p.Former}
	if p.Plan != nil {
		status.Standby = p.Plan.Standby
	}
	return status
}

// promoted reports whether this cluster was promoted in every group, and is still the primary.
func (s *Service) promoted() bool {
	return !slices.ContainsFunc(s.groups.All(), func(id uint64) bool {
		return !standby.Serving(s.groups, id) || s.groups.Link(id).Fence.Fenced
	})
}

// Refusal returns the error with which Request would refuse now, or nil.
func (s *Service) Refusal() error {
	switch {
	case !s.promoted():
		return api.Conflict{Err: errors.New("this cluster is not a promoted primary: send the command to the cluster that has taken over")}
	case s.groups.Link(groups.System).Source == "":
		return api.Conflict{Err: errors.New("this cluster was forced to serve again, and does not know which cluster had replaced it. " +
			s.pairAnew())}
	case len(s.otherSite()) == 0:
		const unknown = "the former primary's addresses are not known: set --link-source on this cluster's nodes. "
		return api.Conflict{Err: errors.New(unknown + s.pairAnew())}
	}
	return s.o.Refusal()
}

// Request starts the rejoin for an operator. It does nothing if one was started before.
func (s *Service) Request(ctx context.Context, by string) error {
	if err := s.Refusal(); err != nil {
		return err
	}
	if p, revision, _ := s.load(); p.State == api.RejoinNone {
		p.State = api.RejoinWaiting
		if !s.save(ctx, &p, revision) && s.Status().State == api.RejoinNone {
			return api.Unavailable{Err: errors.New("the request was not committed in time: check the cluster's quorum and try again")}
		}
		s.o.Audit(audit.CallerOf(ctx).Did(audit.Event{Event: "rejoin", By: by, Text: "requested for cluster " + p.Former}))
	}
	return nil
}

// driver is the in-memory state that the promoted cluster's leader keeps while it directs a rejoin.
type driver struct {
	standby string    // the standby cluster id of the plan that is being watched
	alive   time.Time // when that plan was made, or its cluster last answered or advanced
	step    string    // the step that the plan's first node last reported
	surveys int       // the rounds of offers since the plan was carried out
}

// lastSurveys is how many times the former primary's nodes are polled before a missing export of
// unreplicated messages is reported.
const lastSurveys = 4

// unexamined returns the former primary's data groups for which less than a quorum of voters has
// exported the unreplicated messages. So few logs may all lack a confirmed message.
func unexamined(answers []answer) (ids []uint64) {
	byNode, count := map[uint64]map[uint64]int{}, 0
	for _, a := range answers {
		if a.err == nil && a.FormerGroups > 0 {
			byNode[a.Node] = a.Examined
			count = max(count, a.FormerGroups)
		}
	}
	for g := uint64(1); g <= uint64(min(count, placement.GroupsMax)); g++ {
		logs, quorum := 0, 1
		for _, examined := range byNode {
			if n, ok := examined[g]; ok {
				logs, quorum = logs+1, max(quorum, n)
			}
		}
		if logs < quorum {
			ids = append(ids, g)
		}
	}
	return ids
}

// answer is the result of a rejoin request to one address of the former primary.
type answer struct {
	reply
	address string
	err     error
}

// drive advances a rejoin by one round, on the leader of a promoted cluster: it polls the former
// primary's nodes, commits the progress, and tells those whose turn it is to join the new standby.
func (s *Service) drive(ctx context.Context, d *driver) {
	if !s.groups.Leads(groups.System) || !s.promoted() {
		*d = driver{}
		return
	}
	p, revision, ok := s.load()
	if !ok || p.State == api.RejoinDone || (p.State == api.RejoinNone && (!s.o.Automatic() || p.Revival > 0)) {
		return
	}
	if s.o.Refusal() != nil {
		return
	}
	before, _ := json.Marshal(p)
	p.Sources = union(p.Sources, s.ownLinks(ctx))
	o := s.newOffer(&p)
	answers := s.send(ctx, union(s.otherSite(), p.Links), o)
	if h := s.heartbeat.Swap(nil); h != nil && h.Standby == d.standby {
		d.alive = time.Now()
		d.step = h.Step
	}
	p.advance(answers, d, time.Now(), s.o.RepickAfter)
	if a := p.stranger(answers); a != nil && p.State == api.RejoinWaiting {
		p.Reason = fmt.Sprintf("%s belongs to cluster %.40s, which is not the former primary and cannot rejoin. %s",
			a.address, a.Cluster, s.pairAnew())
	}
	if p.State == api.RejoinDone && !o.Lossless && s.groups.Link(groups.System).SwitchState != core.SwitchAccepted {
		if ids := unexamined(answers); len(ids) > 0 {
			d.surveys++
			if d.surveys < lastSurveys {
				return
			}
			p.Reason = fmt.Sprintf("the groups %.200s may have unreplicated messages that were not exported: "+
				"too few of their nodes have rejoined and read their log; see those nodes' errors, and run understudy standby lost-tail", fmt.Sprint(ids))
			s.log.Warn("the former primary's log was not examined completely", "groups", ids)
		}
	}
	if after, _ := json.Marshal(p); !bytes.Equal(before, after) {
		if !s.save(ctx, &p, revision) {
			return
		}
		s.log.Info("the former primary's rejoin", "state", p.State, "reason", p.Reason)
	}
	o.Plan = p.Plan
	o.Links = union(s.otherSite(), p.Links)
	for _, a := range s.send(ctx, p.due(answers), o) {
		if a.Blocked != "" {
			s.log.Warn("a node of the former primary cannot rejoin", "address", a.address, "reason", a.Blocked)
		}
	}
}

// newOffer returns the offer for the former primary, without a plan.
func (s *Service) newOffer(p *progress) offer {
	o := offer{
		Former: p.Former, Primary: s.o.Dir.Identity().ClusterID, Generation: s.groups.Link(groups.System).Generation,
		Sources: p.Sources, Cuts: map[uint64]uint64{}, Lossless: s.o.Lossless(), Revived: p.Revival > 0,
	}
	if sites := s.roster.Read(); sites.HasThirdSite() {
		o.Deployment = sites.Deployment
		o.Others = sites.LinksBesides(p.Former)
	}
	if o.Revived {
		o.Pair = s.o.Pair()
	}
	for _, id := range s.groups.All() {
		cut := s.groups.Link(id).Position
		o.Cuts[id] = cut.Index
		if cut.Index > 0 && !o.Revived {
			o.Positions = append(o.Positions, wire.Position{Group: id, Position: cut})
		}
	}
	return o
}

func (s *Service) send(ctx context.Context, addresses []string, o offer) []answer {
	answers := make([]answer, len(addresses))
	task.Each(s.log, panics.Link, addresses, func(i int, address string) {
		r, err := s.call(ctx, address, o)
		answers[i] = answer{r, address, err}
	})
	return answers
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// advance updates the rejoin's progress from the responses of the former primary's nodes.
func (p *progress) advance(answers []answer, d *driver, now time.Time, repickAfter time.Duration) {
	if p.Plan != nil && d.standby != p.Plan.Standby {
		*d = driver{standby: p.Plan.Standby, alive: now}
	}
	var best *answer
	complete := false
	blocked := ""
	silent := ""
	for i := range answers {
		switch a := &answers[i]; {
		case a.err != nil:
			silent = cmp.Or(silent, a.address)
		case a.Blocked != "":
			blocked = cmp.Or(blocked, fmt.Sprintf("node %d of the former primary %s", a.Node, a.Blocked))
		case p.Plan != nil && a.Cluster == p.Plan.Standby:
			if a.Voters > 0 {
				d.alive = now
				p.Started = true
			}
			p.Final = p.Final || a.Voters > 1
			complete = complete || a.Complete
		case a.Cluster == p.Former:
			p.Links = union(p.Links, a.Links)
			if a.Willing && !slices.Contains(a.Proxies, a.Node) && (a.Fenced || p.Plan != nil) &&
				(best == nil || a.Applied > best.Applied) {
				best = a
			}
		}
	}
	switch {
	case best == nil || p.Final || complete || contested(answers):
	case p.Plan == nil:
		p.Plan = &plan{Standby: uuid.NewString(), First: best.Node, Members: best.Members, Proxies: best.Proxies, Balance: best.Balance}
	case now.Sub(d.alive) > repickAfter<<min(p.Plan.Attempt, 10) && best.Node != p.Plan.First:
		next := *p.Plan
		next.Standby = uuid.NewString()
		next.First = best.Node
		next.Attempt++
		p.Plan = &next
		p.Started = false
		d.step = ""
	}
	p.State, p.Reason = p.summary(complete, blocked, silent, d.step)
}

// stranger returns the answer of an unrelated cluster, such as a restored one, or nil. It returns nil
// if any node of the former primary answers.
func (p *progress) stranger(answers []answer) (found *answer) {
	for i, a := range answers {
		switch {
		case a.err != nil:
		case a.Cluster == p.Former || a.Former == p.Former:
			return nil
		case found == nil:
			found = &answers[i]
		}
	}
	return found
}

// summary returns the state of the rejoin, and the reason for it.
func (p *progress) summary(complete bool, blocked, silent, step string) (state, reason string) {
	switch {
	case complete:
		return api.RejoinDone, ""
	case blocked != "":
		return api.RejoinBlocked, blocked
	case p.Plan == nil && silent != "":
		return api.RejoinWaiting, "the former primary may still serve clients, and " + silent + " is unreachable or refuses this cluster"
	case p.Plan == nil:
		return api.RejoinWaiting, "no node of the former primary reports yet that it has stopped serving"
	case !p.Started:
		return api.RejoinRunning,
			fmt.Sprintf("node %d is %.100s", p.Plan.First, cmp.Or(step, "rewinding or loading a new copy of the data"))
	}
	return api.RejoinRunning, "the other nodes are joining; start any that are stopped"
}

// due returns the addresses of the former primary's nodes that are to rejoin now: the one that
// founds the standby cluster, and once that runs, all others.
func (p *progress) due(answers []answer) (addresses []string) {
	if contested(answers) {
		return nil
	}
	for _, a := range answers {
		if a.err != nil || p.Plan == nil || a.Cluster == p.Plan.Standby {
			continue
		}
		due := p.Started
		if a.Node == p.Plan.First {
			due = !p.Final // with an older copy of its volume, it would found the cluster again
		}
		if due {
			addresses = append(addresses, a.address)
		}
	}
	return addresses
}
