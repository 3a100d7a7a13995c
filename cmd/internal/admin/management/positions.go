package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

type streamName struct{ Vhost, Stream string }

var positionsOf = groups.NewQuery("positions", func(m *core.View, x streamName) []core.PositionInfo {
	return m.Positions(x.Vhost, x.Stream)
})

// Positions returns the positions of a stream for which shows reports true.
func (c *Cluster) Positions(vhost, stream string, shows func(*core.PositionInfo) bool) []api.Position {
	list := []api.Position{}
	if !c.hasFeature(vhost, feature.StreamPositions) { // an older node would not know the query
		return list
	}
	for _, p := range ask(c, vhost, positionsOf, streamName{vhost, stream}) {
		if shows(&p) {
			list = append(list, api.Position{
				Name: p.Name, Offset: p.Offset, Lag: p.Lag, Missed: p.Missed, Readers: p.Readers, Connection: p.Connection, Moved: p.Moved,
			})
		}
	}
	return list
}

// SetPosition creates or moves a position of a stream, or deletes it if to is nil.
func (c *Cluster) SetPosition(ctx context.Context, user, vhost, stream, name string, to *api.PositionTarget) error {
	if to != nil && (to.Offset == nil) == to.Time.IsZero() {
		return errors.New("expected either offset or time")
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	session, err := c.adminSession(ctx, user, vhost)
	if err != nil {
		return err
	}
	defer session.End()
	if !c.hasFeature(vhost, feature.StreamPositions) {
		return api.Conflict{Err: errors.New("positions need every node of every site at this version: see understudy upgrade status")}
	}
	cmd := &entry.PositionSet{Ref: adminRef(), Stream: stream, Name: name, Delete: to == nil}
	event := audit.Event{Event: "position_deleted", By: user, Vhost: vhost, Text: fmt.Sprintf("%s of %s", name, stream)}
	if to != nil {
		cmd.Offset, err = c.offsetOf(vhost, stream, to.Offset, to.Time)
		event.Event, event.Text = "position_set", fmt.Sprintf("%s to offset %d", event.Text, cmd.Offset)
	}
	if err := cmp.Or(c.Err(), err); err != nil {
		return err
	}
	if _, err := session.do(ctx, cmd); err != nil {
		return err
	}
	c.audit.Keep(audit.CallerOf(ctx).Did(event))
	return nil
}
