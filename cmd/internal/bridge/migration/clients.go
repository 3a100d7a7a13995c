package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/internal/task"
)

// listedWithin is how long a new connection may take to appear in a broker's listing.
const listedWithin = 5 * time.Second

// connection is a row of a listing. Without statistics, RabbitMQ omits the protocol and the properties.
type connection struct {
	Name, Vhost, User, Protocol string
	Properties                  any `json:"client_properties"`
}

func (c *connection) title() string {
	properties, _ := c.Properties.(map[string]any)
	title, _ := properties["connection_name"].(string)
	return title
}

func (c *connection) String() string {
	text := fmt.Sprintf("%s of user '%s'", c.Name, c.User)
	if title := c.title(); title != "" {
		text += " (" + title + ")"
	}
	if strings.HasPrefix(c.Protocol, "Direct ") {
		text += ", a shovel or federation link that must be deleted there,"
	}
	return text
}

var errBlind = errors.New("its listing of connections lacks the migration's own, and so may lack applications too")

// clients returns the vhost's connections, apart from the migration's. An empty listing proves nothing unless it has
// a connection that is known to be open, so control is connected first.
func (e End) clients(ctx context.Context, control *bridge.Control) ([]connection, error) {
	_, refusal := control.Connect(ctx)
	if refusal != nil && !bridge.Refused(refusal) {
		return nil, refusal
	}
	for end := time.Now().Add(listedWithin); ; {
		var all []connection
		before := e.Broker.LocalAddresses()
		if err := e.Catalog.read(ctx, Clients, &all); err != nil {
			return nil, err
		}
		all = slices.DeleteFunc(all, func(c connection) bool { return c.Vhost != e.Broker.Vhost() })
		user, _ := e.Broker.Login()
		others := withoutOwn(all, user, before, e.Broker.LocalAddresses())
		if len(others) < len(all) || len(others) > 0 || refusal != nil {
			return others, nil
		}
		if time.Now().After(end) || !task.Sleep(ctx, probeInterval) {
			return nil, errBlind
		}
	}
}

// withoutOwn removes a migration's connections, given their addresses before and after the listing. Behind a load balancer,
// only their number identifies them.
func withoutOwn(all []connection, user string, before, after []string) []connection {
	unnamed := func(c connection) bool { return c.Properties == nil && c.User == user }
	slices.Sort(before)
	slices.Sort(after)
	count := len(all) - len(slices.DeleteFunc(slices.Clone(all), unnamed))
	allOwn := count == len(before) && slices.Equal(before, after)
	return slices.DeleteFunc(slices.Clone(all), func(c connection) bool {
		peer, _, _ := strings.Cut(c.Name, " -> ")
		title := c.title()
		return title == bridge.MigrationTitle || title == bridge.FollowTitle || (unnamed(c) && (allOwn || slices.Contains(before, peer)))
	})
}
