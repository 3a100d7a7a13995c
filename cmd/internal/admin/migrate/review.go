package migrate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
	"github.com/understudy-mq/understudy/cmd/internal/text/namefilter"
)

// Examined is the state of a RabbitMQ, for the checks of its vhosts during a migration.
type Examined struct{ broker *broker }

// Examine reads a running RabbitMQ, as Check does.
func Examine(get Get) (*Examined, error) {
	b, err := readBroker(get)
	return &Examined{b}, err
}

// Review returns the findings of Check that concern the migration of one vhost, and those about the user of that migration.
func (e *Examined) Review(vhost, user string) migration.Review {
	b := e.broker.within(vhost)
	r := migration.Review{There: e.broker.definitions}
	for _, x := range slices.Concat(b.missingRights(vhost, user), b.refusedRetries()) {
		r.Blockers = append(r.Blockers, x.What+": "+x.Remedy)
	}
	for _, x := range b.notCarried() {
		r.NotCarried = append(r.NotCarried, x.What+": "+x.Remedy)
	}
	return r
}

// within returns the broker with only one of its vhosts.
func (b *broker) within(vhost string) *broker {
	part, d := *b, *b.definitions
	d.Vhosts = only(d.Vhosts, func(x *api.DefinedVhost) bool { return x.Name == vhost })
	d.Permissions = only(d.Permissions, func(x *api.Permission) bool { return x.Vhost == vhost })
	d.Exchanges = only(d.Exchanges, func(x *api.DefinedExchange) bool { return x.Vhost == vhost })
	d.Bindings = only(d.Bindings, func(x *api.DefinedBinding) bool { return x.Vhost == vhost })
	part.definitions = &d
	part.queues = only(b.queues, func(x *queue) bool { return x.Vhost == vhost })
	part.connections = only(b.connections, func(x *connection) bool { return x.Vhost == vhost })
	part.consumers = only(b.consumers, func(x *consumer) bool { return x.Queue.Vhost == vhost })
	return &part
}

func only[T any](list []T, is func(*T) bool) (selected []T) {
	for i := range list {
		if is(&list[i]) {
			selected = append(selected, list[i])
		}
	}
	return selected
}

// RequireCarried returns an error if the migration of a vhost would cover queues that it cannot carry, and that x does not accept.
// An exchange counts if it leads to such a covered queue. The vhost "" stands for all.
func RequireCarried(x api.NewMigration, vhost string, examine func() (*Examined, error)) error {
	const all = ".*"
	if x.Accept == all {
		return nil
	}
	selected, err := namefilter.New(x.Queues)
	if err != nil {
		return err
	}
	accepted, err := namefilter.New("^(?:" + x.Accept + ")$")
	if err != nil {
		return fmt.Errorf("--accept-not-carried must be a regular expression: %w", err)
	}
	e, err := examine()
	if err != nil {
		return fmt.Errorf("RabbitMQ cannot be checked for queues that a migration does not carry: %w. Give --from an administrator, "+
			"and check --from-admin, or start without the check by adding --accept-not-carried '%s'", err, all)
	}
	b := e.broker.narrowed(
		func(n named) bool { return (vhost == "" || n.Vhost == vhost) && selected.Matches(n.Name) },
		accepted.Matches)
	var lines []string
	for _, f := range b.findSplits(notCarried) {
		lines = append(lines, f.What+": "+f.Remedy)
	}
	if len(lines) == 0 {
		return selected.Err()
	}
	return fmt.Errorf("a migration cannot carry these, so applications may miss messages: %s. Plan their move, and name them with "+
		"--accept-not-carried 'NAME|NAME', or leave them out with --queues", strings.Join(lines, "; "))
}

// narrowed returns the broker with only the covered queues, and the objects that serve them, without any that are accepted.
func (b *broker) narrowed(covered func(queue named) bool, accepted func(name string) bool) *broker {
	counts := func(queue named) bool { return covered(queue) && !accepted(queue.Name) }
	part, d := *b, *b.definitions
	part.definitions = &d
	part.connections = nil
	part.queues = only(b.queues, func(q *queue) bool { return counts(named{q.Vhost, q.Name}) })
	part.consumers = only(b.consumers, func(c *consumer) bool { return counts(c.Queue) })
	d.Bindings = only(d.Bindings, func(x *api.DefinedBinding) bool {
		return x.DestinationType == kindQueue && counts(named{x.Vhost, x.Destination}) && !accepted(x.Source)
	})
	sources := map[named]bool{}
	for _, x := range d.Bindings {
		sources[named{x.Vhost, x.Source}] = true
	}
	d.Exchanges = only(d.Exchanges, func(x *api.DefinedExchange) bool { return sources[named{x.Vhost, x.Name}] })
	return &part
}
