package migrate

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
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
