package management

import (
	"context"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	// assessEvery is how often the members are asked and the facts assessed. That dates the
	// findings, and keeps this node's report current.
	assessEvery = time.Second
	// reportWait is how long an assessment waits for the members' reports. A later answer counts
	// in the next one.
	reportWait = 300 * time.Millisecond
)

// assessment is the latest verdict.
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

// Status asks the members for their reports, and returns the verdict.
func (c *Cluster) Status(ctx context.Context) api.Status {
	c.askMembers(ctx)
	return c.Assess()
}

// Problems returns the problems of Status.
func (c *Cluster) Problems(ctx context.Context) []api.Problem { return c.Status(ctx).Problems }

// Assess returns the verdict on this node's current facts and the members' last reports.
func (c *Cluster) Assess() api.Status {
	f, a := c.facts(), &c.assessment
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at = time.Now()
	f.Now = a.at
	f.Earlier = a.verdict.Findings
	a.verdict = health.Assess(f)
	return a.verdict.Status
}

// Service returns the role, the readiness and the members' states, without touching the disk.
func (c *Cluster) Service() api.Status {
	facts := c.clusterFacts()
	return facts.Service()
}

// Alert returns the problem that the other cluster of a pair is told, or nil.
func (c *Cluster) Alert() *wire.Alert {
	v, _ := c.assessment.get()
	return v.Alert()
}

// Plan returns what this standby can do now. It tries the credentials of a switchover.
func (c *Cluster) Plan(ctx context.Context) api.LinkPlan {
	f := c.facts()
	p := health.Plan(f, nil)
	if p.Planned { // otherwise the probe adds nothing, and may have to wait for its timeout
		p = health.Plan(f, c.o.Link.ProbeFence(ctx))
	}
	return c.o.Link.WithProgress(p)
}

// ownReport answers another member.
func (c *Cluster) ownReport() *health.Report {
	v, at := c.assessment.get()
	if at.IsZero() {
		at = c.started
	}
	facts := c.memberFacts()
	r := facts.Report(time.Now(), v.Findings, time.Since(at))
	r.Fenced = c.o.Link.ConfirmedFences()
	return r
}

// lastProblems answers a member of a release without reports.
func (c *Cluster) lastProblems() []api.Problem {
	v, _ := c.assessment.get()
	return orEmpty(v.Problems)
}
