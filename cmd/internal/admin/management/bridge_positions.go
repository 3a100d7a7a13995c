package management

import (
	"context"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/core/entry"
)

// BridgePosition returns a shovel's stored position in its stream, or "".
func (c *Cluster) BridgePosition(ctx context.Context, b bridge.Bridge) (string, error) {
	c = c.For(ctx)
	stored, _ := c.parameter(b.Vhost, bridge.ComponentPosition, b.Name)
	return stored.Value, c.Err()
}

// StoreBridgePosition replicates a shovel's position. It removes the position again if the shovel
// was deleted meanwhile.
func (c *Cluster) StoreBridgePosition(ctx context.Context, b bridge.Bridge, value string) error {
	exists := true
	set := func(value string) error {
		cmd := &entry.VhostParameter{Vhost: b.Vhost, Component: bridge.ComponentPosition, Name: b.Name, Value: value, User: b.User}
		return c.control(ctx, b.Vhost, cmd, func(c *Cluster) bool {
			stored, _ := c.parameter(b.Vhost, cmd.Component, b.Name)
			_, exists = c.parameter(b.Vhost, b.Component, b.Name)
			return stored.Value == value
		})
	}
	if err := set(value); err != nil || exists {
		return err
	}
	return errors.Join(errors.New("the shovel was deleted"), set(""))
}

// forgetPosition returns the command that removes the position of a shovel that cmd deletes.
func forgetPosition(cmd *entry.VhostParameter) []entry.Command {
	if cmd.Component != bridge.ComponentShovel || cmd.Value != "" {
		return nil
	}
	return []entry.Command{&entry.VhostParameter{Vhost: cmd.Vhost, Component: bridge.ComponentPosition, Name: cmd.Name}}
}
