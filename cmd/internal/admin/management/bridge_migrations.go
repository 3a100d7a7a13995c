package management

import (
	"cmp"
	"context"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/core/entry"
)

// MigrationParameter returns the hidden parameter that defines a vhost's migration, or the zero Bridge.
func (c *Cluster) MigrationParameter(ctx context.Context, vhost string) (bridge.Bridge, error) {
	c = c.For(ctx)
	stored, _ := c.parameter(vhost, bridge.ComponentMigration, bridge.MigrationName)
	return stored, c.Err()
}

// StoreMigration sets the parameter that defines a vhost's migration. Its owner defaults to the caller.
func (c *Cluster) StoreMigration(ctx context.Context, by, mode string, b bridge.Bridge) error {
	c = c.For(ctx)
	acting := accounts.ActingUser(ctx, by)
	cmd := &entry.VhostParameter{
		Vhost: b.Vhost, Component: bridge.ComponentMigration, Name: bridge.MigrationName,
		Value: b.Value, User: cmp.Or(b.User, acting),
	}
	if len(b.Value) > parameterBytesMax {
		return fmt.Errorf("the migration's definition has %d bytes, at most %d are allowed", len(b.Value), parameterBytesMax)
	}
	if err := checkBridgeOwner(cmd.User, cmd.Component, cmd.Name, nil); err != nil {
		return err
	}
	defer c.o.Bridges.Look()
	err := c.control(ctx, b.Vhost, cmd, func(c *Cluster) bool {
		now, _ := c.parameter(b.Vhost, cmd.Component, cmd.Name)
		return now.Value == cmd.Value && now.User == cmd.User
	})
	if err == nil {
		c.audit.Keep(audit.Event{Event: "parameter_set", By: by, Vhost: b.Vhost, Text: cmd.Component + " " + mode})
	}
	return err
}

// AgreedParameter returns the value of one of the hidden parameters with a vhost's agreed definitions, or "".
func (c *Cluster) AgreedParameter(ctx context.Context, vhost, name string) (string, error) {
	c = c.For(ctx)
	stored, _ := c.parameter(vhost, bridge.ComponentAgreed, name)
	return stored.Value, c.Err()
}

// StoreAgreed sets such a parameter.
func (c *Cluster) StoreAgreed(ctx context.Context, vhost, name, value string) error {
	if len(value) > parameterBytesMax {
		return fmt.Errorf("a part of the agreed definitions has %d bytes, at most %d are allowed", len(value), parameterBytesMax)
	}
	cmd := &entry.VhostParameter{Vhost: vhost, Component: bridge.ComponentAgreed, Name: name, Value: value}
	return c.For(ctx).control(ctx, vhost, cmd, func(c *Cluster) bool {
		now, _ := c.parameter(vhost, cmd.Component, name)
		return now.Value == value
	})
}
