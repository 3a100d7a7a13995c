package management

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/linkmode"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/nodespeed"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	// assessEvery is how often the node polls the members and evaluates the cluster's health. That
	// records when each problem began, and keeps this node's own health report current.
	assessEvery = time.Second
	// reportWait is how long an assessment waits for the members' reports. A later answer counts
	// in the next one.
	reportWait = 300 * time.Millisecond
)

// Health collects facts from all parts of the node and from the other members' reports, and keeps
// the verdict that package health derives from them. It implements admin.Health.
type Health struct {
	o          Options
	contacts   *Contacts
	started    time.Time
	assessment assessment
	passwords  passwordAudit
}

// assessment is the result of the latest evaluation of the cluster's health.
type assessment struct {
	mu      sync.Mutex
	verdict health.Verdict
	at      time.Time
}

func (a *assessment) get() (health.Verdict, time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.verdict, a.at
}

// Status gets fresh health reports from the members, and returns the cluster's health.
func (h *Health) Status(ctx context.Context) api.Status {
	h.contacts.askMembers(ctx)
	status := h.Assess()
	summaries := map[uint64]map[string]string{h.o.Groups.Self(): h.o.Settings.Summary()}
	for _, n := range status.Nodes {
		m := health.Member{ID: n.ID}
		h.contacts.fill(&m)
		if n.Answers() && m.Report != nil && m.Report.Settings != nil {
			summaries[n.ID] = m.Report.Settings
		}
	}
	status.DifferentSettings = h.o.Settings.Differences(summaries)
	return status
}

// Last returns the result of the latest assessment.
func (h *Health) Last() api.Status {
	v, _ := h.assessment.get()
	return v.Status
}

// Assess returns the cluster's health according to this node's current state and the members' last
// reports.
func (h *Health) Assess() api.Status {
	f, a := h.facts(), &h.assessment
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at = time.Now()
	f.Now = a.at
	f.Earlier = a.verdict.Findings
	a.verdict = health.Assess(f)
	return a.verdict.Status
}

// Service returns the role, the readiness and the members' states, without touching the disk.
func (h *Health) Service() api.Status {
	facts := h.clusterFacts()
	return facts.Service()
}

// PeerDisks returns the other members' speeds, from their last reports.
func (h *Health) PeerDisks() []nodespeed.Peer {
	facts := h.memberFacts()
	return facts.PeerDisks()
}

// Alert returns the problem to report to the other cluster of a pair, or nil.
func (h *Health) Alert() *wire.Alert {
	v, _ := h.assessment.get()
	return v.Alert()
}

// Fitness returns whether this site could take over, as of the latest assessment.
func (h *Health) Fitness() health.Fitness {
	v, at := h.assessment.get()
	if at.IsZero() {
		return health.Unassessed
	}
	return v.Fitness
}

// Protection returns what the loss of the primary's site would cost now.
func (h *Health) Protection(ctx context.Context) api.Protection {
	survey := health.Survey{
		Modes:            h.o.Link.Modes(ctx),
		Sites:            h.o.Link.Roster(),
		SynchronousSince: h.o.Link.SynchronousSince,
		Connections:      func(standby string) *api.PlanConnections { return h.o.Link.Connections(ctx, standby) },
	}
	survey.Unforced = func(standby string) bool { return h.o.Link.Unforced(standby) && linkmode.Weak(survey.Modes) == "" }
	f := h.facts()
	f.Now = time.Now()
	return health.Protection(f, survey)
}

// Plan reports whether this standby can switch over or fail over now. It also checks that the
// primary accepts the credentials for a switchover.
func (h *Health) Plan(ctx context.Context) api.LinkPlan {
	f := h.facts()
	p := health.Plan(f, nil)
	if p.Planned { // otherwise the probe adds nothing, and may have to wait for its timeout
		p = health.Plan(f, h.o.Link.ProbeFence(ctx))
	}
	return h.o.Link.WithProgress(p)
}

// ownReport returns this node's health report for another member.
func (h *Health) ownReport() *health.Report {
	v, at := h.assessment.get()
	if at.IsZero() {
		at = h.started
	}
	facts := h.memberFacts()
	r := facts.Report(time.Now(), v.Findings, time.Since(at))
	v.Extend(r)
	r.Settings = h.o.Settings.Summary()
	r.Fenced = h.o.Link.ConfirmedFences()
	return r
}

// Forget makes all nodes stop retaining the log for a standby or backup that is not connected.
// Errors: api.Conflict, api.NotFound, and api.Unavailable if a node could not be told.
func (h *Health) Forget(ctx context.Context, name string) error {
	for _, r := range h.o.Link.Facts().Readers {
		if r.Name == name && r.Connected() {
			return api.Conflict{Err: fmt.Errorf("%s is connected: stop it first", name)}
		}
	}
	members := h.o.Groups.Members() // also those that have not registered since their start or a promotion
	answers, failed := forgetMethod.CallAll(ctx, h.o.Groups.Peers(), members, forgetRequest{Name: name})
	for _, id := range members {
		if failed[id] != nil {
			return api.Unavailable{Err: fmt.Errorf("%s is unreachable, and may still retain the log for %s: repeat this once it is back",
				api.NodeName(id), name)}
		}
	}
	if !slices.Contains(slices.Collect(maps.Values(answers)), true) {
		return api.NotFound{Err: fmt.Errorf("no log is retained for %q: understudy standby status lists the names", name)}
	}
	return nil
}
