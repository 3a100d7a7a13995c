package management

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// vhostParameters lists the parameters that users have set, each with its current value.
func (c *Cluster) vhostParameters(p *pace, vhost string) (list []core.VhostParameterInfo) {
	for _, b := range askPaced(c, p, vhost, parametersOf, vhost) {
		list = append(list, core.VhostParameterInfo{
			Vhost:     b.Vhost,
			Component: b.Component,
			Name:      b.Name,
			Value:     b.CurrentValue(),
			User:      b.User,
		})
	}
	return list
}

// SetParameter implements admin.Bridges.
func (c *Cluster) SetParameter(ctx context.Context, by, component, vhost, name string, value json.RawMessage) error {
	return c.setOwnedParameter(ctx, by, accounts.ActingUser(ctx, by), component, vhost, name, value)
}

// setOwnedParameter sets a bridge's parameter with an explicit owner, the user whose rights the
// bridge gets. An import takes that owner from its file.
func (c *Cluster) setOwnedParameter(ctx context.Context, by, owner, component, vhost, name string, value json.RawMessage) error {
	if _, ok := c.o.Node.VhostHome(vhost); !ok {
		return noVhost(vhost)
	}
	what := audit.Event{Event: "parameter_cleared", By: by, Vhost: vhost, Text: component + " " + name}
	cmd := &entry.VhostParameter{Vhost: vhost, Component: component, Name: name, User: owner}
	if value != nil {
		if err := accounts.CheckName("parameter name", name); err != nil {
			return err
		}
		var text bytes.Buffer
		_ = json.Compact(&text, value) // Check reports invalid JSON
		stored, same := c.storedParameter(cmd, text.String())
		if same && c.ownerExists(stored.User) {
			return nil // nothing changes, so the bridge keeps its owner and its meaning
		}
		if err := bridge.Check(component, name, value); err != nil && !same {
			//lint:ignore ST1005 RabbitMQ's form
			return fmt.Errorf("Validation failed\n\n%w\n", err)
		}
		if err := checkBridgeOwner(cmd.User, component, name, value); err != nil {
			return err
		}
		if err := c.Err(); err != nil { // the stored value is unknown
			return err
		}
		if text.Len() > parameterBytesMax {
			return fmt.Errorf("parameter '%s' has %d bytes, at most %d are allowed", name, text.Len(), parameterBytesMax)
		}
		what.Event, cmd.Value = "parameter_set", text.String()
		if same {
			cmd.Value = stored.Value
		}
	}
	defer c.o.Bridges.Look()
	return c.recorded(ctx, what, cmd, func(c *Cluster) bool {
		now, there := c.parameter(vhost, component, name)
		return (!there && cmd.Value == "") || (there && now.Value == cmd.Value && now.User == cmd.User)
	}, forgetPosition(cmd)...)
}

// FinishBridge removes the parameter of a bridge that has done its work, unless it has changed
// meanwhile.
func (c *Cluster) FinishBridge(ctx context.Context, b bridge.Bridge) error {
	cmd := &entry.VhostParameter{Vhost: b.Vhost, Component: b.Component, Name: b.Name, Was: b.Value}
	return c.control(ctx, b.Vhost, cmd, func(c *Cluster) bool {
		now, there := c.parameter(b.Vhost, b.Component, b.Name)
		return !there || now.Value != b.Value || now.User != b.User
	}, forgetPosition(cmd)...)
}

// Shovels implements admin.Bridges. A shovel that no node reports is listed as starting.
func (c *Cluster) Shovels(ctx context.Context, vhost string) []api.Shovel {
	rows := []api.Shovel{}
	var reported map[[2]string]api.Shovel
	for _, p := range gather(c, vhost, c.vhostParameters, same) {
		if p.Component != bridge.ComponentShovel {
			continue
		}
		if reported == nil {
			reported = c.reportedShovels(ctx)
		}
		row, known := reported[[2]string{p.Vhost, p.Name}]
		if !known {
			row = api.Shovel{Name: p.Name, Vhost: p.Vhost, Type: "dynamic", State: bridge.Starting, Remaining: unlimited}
			row.Timestamp = time.Now().UTC().Format(time.DateTime) // typed clients refuse an empty time
		}
		rows = append(rows, row)
	}
	return rows
}

// reportedShovels returns the newest status that any node has of each shovel, by vhost and name.
// Two nodes report a shovel while it moves.
func (c *Cluster) reportedShovels(ctx context.Context) map[[2]string]api.Shovel {
	newest := map[[2]string]api.Shovel{}
	for _, list := range groups.CallRunning(ctx, c.groups, shovelsMethod, peer.None{}) {
		for _, x := range list {
			if key := [2]string{x.Vhost, x.Name}; x.Timestamp > newest[key].Timestamp {
				newest[key] = x
			}
		}
	}
	return newest
}

const unlimited = "unlimited"

func (c *Cluster) ownShovels() []api.Shovel {
	rows := []api.Shovel{}
	for _, s := range c.o.Bridges.Status() {
		if s.Component != bridge.ComponentShovel {
			continue
		}
		row := api.Shovel{
			Name:                   s.Name,
			Vhost:                  s.Vhost,
			Type:                   "dynamic",
			Node:                   c.Name(),
			State:                  s.State,
			Reason:                 s.Reason,
			Timestamp:              s.Since.UTC().Format(time.DateTime),
			SourceProtocol:         s.From.Protocol,
			SourceURI:              s.From.URI,
			SourceQueue:            s.From.Queue,
			SourceExchange:         s.From.Exchange,
			SourceExchangeKey:      s.From.Key,
			SourceAddress:          s.From.Address,
			DestinationProtocol:    s.To.Protocol,
			DestinationURI:         s.To.URI,
			DestinationQueue:       s.To.Queue,
			DestinationExchange:    s.To.Exchange,
			DestinationExchangeKey: s.To.Key,
			DestinationAddress:     s.To.Address,
			Forwarded:              s.Forwarded,
			Pending:                s.Pending,
			Remaining:              s.Left,
		}
		if s.Left < 0 {
			row.Remaining = unlimited
		}
		rows = append(rows, row)
	}
	return rows
}

// FederationLinks implements admin.Bridges.
func (c *Cluster) FederationLinks(ctx context.Context, vhost string) []api.FederationLink {
	rows := []api.FederationLink{}
	if !slices.ContainsFunc(gather(c, vhost, c.vhostParameters, same), func(p core.VhostParameterInfo) bool {
		return p.Component == bridge.ComponentUpstream
	}) {
		return rows
	}
	for _, list := range groups.CallRunning(ctx, c.groups, linksMethod, peer.None{}) {
		for _, x := range list {
			if vhost == "" || x.Vhost == vhost {
				rows = append(rows, x)
			}
		}
	}
	slices.SortFunc(rows, func(a, b api.FederationLink) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.ID, b.ID))
	})
	return rows
}

func (c *Cluster) ownFederationLinks() []api.FederationLink {
	rows := []api.FederationLink{}
	for _, s := range c.o.Bridges.Status() {
		if !bridge.IsLink(s.Component) {
			continue
		}
		row := api.FederationLink{
			ID:               s.Name,
			Node:             c.Name(),
			Vhost:            s.Vhost,
			Type:             "exchange",
			Upstream:         s.From.Upstream,
			URI:              s.From.URI,
			Status:           s.State,
			Error:            s.Reason,
			Timestamp:        s.Since.UTC().Format(time.DateTime),
			Exchange:         s.To.Exchange,
			UpstreamExchange: s.From.Exchange,
			Queue:            s.To.Queue,
			UpstreamQueue:    s.From.Queue,
			Forwarded:        s.Forwarded,
		}
		if s.Component == bridge.LinkOfQueue {
			row.Type = "queue"
		}
		if s.State == bridge.Retrying || s.State == bridge.Stopped {
			row.Status = "error" // RabbitMQ's name for these states
		}
		rows = append(rows, row)
	}
	return rows
}

// RestartBridge implements admin.Bridges.
func (c *Cluster) RestartBridge(ctx context.Context, component, vhost, name string) error {
	for _, here := range groups.CallRunning(ctx, c.groups, restartMethod, restartRequest{Vhost: vhost, Component: component, Name: name}) {
		if here {
			return nil
		}
	}
	return api.NotFound{Err: fmt.Errorf("no node runs %s '%s' of vhost '%s'", component, name, vhost)}
}
