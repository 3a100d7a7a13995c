package localpair

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// Action is something that can be done to a Pair.
type Action struct {
	Name, Help string
	run        func(*Pair, context.Context) (result string, err error)
}

// The actions.
var (
	KillNode   = Action{"kill-node", "kill the node that has the most connections", (*Pair).killNode}
	LoseSite   = Action{"lose-site", "kill the active site, and wait for the automatic failover", (*Pair).loseSite}
	SwitchOver = Action{"switch-over", "make the two sites exchange their roles", (*Pair).switchOver}
	RaiseAlarm = Action{"raise-alarm", "block the active site's publishers with a memory alarm", (*Pair).raiseAlarm}
	ClearAlarm = Action{"clear-alarm", "end that alarm", (*Pair).clearAlarm}
	Repair     = Action{"repair", "start the killed nodes, end the alarm, and wait until the standby is ready", (*Pair).repair}
	Status     = Action{"status", "name the active site and its web UI", (*Pair).status}
)

// Actions lists all actions.
var Actions = []Action{KillNode, LoseSite, SwitchOver, RaiseAlarm, ClearAlarm, Repair, Status}

// Do performs an action, and describes the result in one line.
func (p *Pair) Do(ctx context.Context, a Action) (result string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.launch == nil {
		return "", errors.New("the pair is stopped")
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if a.Name != Repair.Name { // a repair may be what a site needs to serve
		if err := p.awaitActive(ctx); err != nil {
			return "", err
		}
	}
	return a.run(p, ctx)
}

func (p *Pair) killNode(ctx context.Context) (string, error) {
	site := p.primary()
	if !site.complete() {
		return "", errors.New("the active site would lose its quorum, because a node is down already: repair the pair first")
	}
	var connections []api.Connection
	if err := site[0].Get(ctx, "/api/connections?columns=node", &connections); err != nil {
		return "", err
	}
	counts := make([]int, len(site))
	for i := range site {
		for _, c := range connections {
			if c.Node == api.NodeName(uint64(i+1)) {
				counts[i]++
			}
		}
	}
	busiest := slices.Index(counts, slices.Max(counts))
	site[busiest].Kill()
	return fmt.Sprintf("killed %s, with %d of %d connections", site[busiest].Name, counts[busiest], len(connections)), p.awaitActive(ctx)
}

func (p *Pair) loseSite(ctx context.Context) (string, error) {
	if !p.standby().complete() {
		return "", errors.New("the other site is down: repair the pair first")
	}
	if err := p.awaitProtected(ctx); err != nil {
		return "", err
	}
	p.primary().kill()
	result := fmt.Sprintf("killed site %s; site %s took over by itself", siteNames[p.active], siteNames[1-p.active])
	return result, p.awaitActive(ctx)
}

func (p *Pair) switchOver(ctx context.Context) (string, error) {
	if !p.all().complete() {
		return "", errors.New("nodes are down: repair the pair first")
	}
	if err := p.awaitProtected(ctx); err != nil {
		return "", err
	}
	if err := p.standby()[0].send(ctx, http.MethodPost, "/api/link/switchover", api.Switchover{DrainSeconds: 5}); err != nil {
		return "", err
	}
	p.active = 1 - p.active
	err := Await(ctx, "the new primary serves clients", func() error { return p.primary().Check(ctx, "active") })
	return "switched over to site " + siteNames[p.active], err
}

func (p *Pair) raiseAlarm(ctx context.Context) (string, error) {
	return "site " + siteNames[p.active] + " blocks publishers", p.primary().limitMemory(ctx, api.Amount{Bytes: new(uint64(0))})
}

// clearAlarm concerns only the active site, because the nodes of a former primary restart.
func (p *Pair) clearAlarm(ctx context.Context) (string, error) {
	usual := api.Amount{ShareOfMemory: new(config.Default().MemoryHigh)}
	return "site " + siteNames[p.active] + " has no alarm", p.primary().limitMemory(ctx, usual)
}

func (s Site) limitMemory(ctx context.Context, limit api.Amount) (err error) {
	for _, n := range s.running() {
		err = errors.Join(err, n.send(ctx, http.MethodPut, "/api/node/alarm-limits", api.AlarmLimits{MemoryHigh: &limit}))
	}
	return err
}

func (p *Pair) repair(ctx context.Context) (string, error) {
	if err := p.all().Start(p.launch); err != nil {
		return "", err
	}
	if err := p.awaitProtected(ctx); err != nil {
		return "", err
	}
	_, err := p.clearAlarm(ctx)
	return fmt.Sprintf("all nodes run; site %s is the standby of site %s", siteNames[1-p.active], siteNames[p.active]), err
}

func (p *Pair) status(context.Context) (string, error) {
	return fmt.Sprintf("%d of %d nodes run; site %s is active, with its web UI at %s (guest/guest)",
		len(p.all().running()), len(p.all()), siteNames[p.active], p.primary().running()[0].admin.URL), nil
}
