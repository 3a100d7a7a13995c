package simulation

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// repair is an operator who removes single messages of the groups, and cancels or releases their retries.
func (g *groupClients) repair(ctx context.Context, v *clientVisit) error {
	hurried := &Operator{&http.Client{Transport: g.world.Operator.web.Transport, Timeout: 2 * time.Second}}
	if err := hurried.Get(v.node, "/health/active", nil); err != nil || ctx.Err() != nil {
		return err
	}
	var delayed api.DelayedPage
	if err := hurried.Get(v.node, "/api/delayed-messages/"+g.vhost.Name, &delayed); err != nil {
		return err
	}
	if len(delayed.Messages) > 0 && v.random.IntN(2) == 0 {
		all := api.MessageSelection{Queue: groupQueue, All: true}
		return hurried.Call(v.node, http.MethodPost, "/api/delayed-messages/"+g.vhost.Name+"/release", all, nil)
	}
	var candidates []*groupMessage
	g.locked(func() { candidates = g.history.unfinished() })
	path := "/api/queued-messages/" + g.vhost.Name + "/remove"
	if len(delayed.Messages) > 0 {
		candidates = slices.DeleteFunc(candidates, func(m *groupMessage) bool { return fmt.Sprint(m.number) != delayed.Messages[0].ID })
		path = Pick(v.random, []string{path, "/api/delayed-messages/" + g.vhost.Name + "/cancel"})
	}
	if len(candidates) == 0 {
		return nil
	}
	g.remove(hurried, v.node, path, Pick(v.random, candidates))
	return nil
}

// remove asks for the removal of a message, which counts as finished unless the answer rules that out.
func (g *groupClients) remove(o *Operator, at *Node, path string, m *groupMessage) {
	var asked time.Duration
	g.locked(func() { asked = g.now() })
	var result api.Repaired
	err := o.Call(at, http.MethodPost, path, api.MessageSelection{Queue: groupQueue, ID: fmt.Sprint(m.number)}, &result)
	touched := slices.ContainsFunc(result.Messages, func(x api.RepairedMessage) bool { return x.Outcome != api.OutcomeLeft })
	if errors.As(err, new(statusError)) || (err == nil && !touched) {
		return
	}
	g.locked(func() {
		m.finished = min(m.finished, asked)
		if result.Complete {
			m.removed = &period{asked, g.now()}
		}
	})
}
