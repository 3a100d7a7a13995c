package management

import (
	"context"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// checkTracing refuses to turn a firehose on while a group's feature level is too low for it.
func (c *Cluster) checkTracing(on bool) error {
	if !on {
		return nil
	}
	if err := levelAllows(entry.LevelGuards, c.lowestLevel()); err != nil {
		return fmt.Errorf("tracing: %w", err)
	}
	return nil
}

// setTracing turns a vhost's firehose on or off, if the request asks for that.
func (c *Cluster) setTracing(ctx context.Context, by string, v core.RegisteredVhost, request api.NewVhost) error {
	if !request.ChangesTracing(v.Tracing) {
		return nil
	}
	cmd := entry.Parameter{Vhost: v.ID, Name: core.ParameterTracing}
	if request.Tracing {
		cmd.Value = "true"
	}
	return c.accounts.setParameter(ctx, audit.Event{Event: "vhost_tracing", By: by, Vhost: v.Name, Text: fmt.Sprint(request.Tracing)}, cmd)
}
