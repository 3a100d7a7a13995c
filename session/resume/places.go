package resume

import (
	"slices"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"
)

// place is a channel for a role, under the number that the role had on the connection before: the
// broker keeps deliveries by it.
type place struct {
	role   role // nil for the general channel
	number int
	ch     *amqp.Channel
}

// openAll opens a new connection's channels: one for each role under its number, and the general
// one under the first that is free. The library numbers them in order, so those in between are
// opened too, for a moment.
func (a *attachment) openAll(roles []role) ([]*place, error) {
	list := places(roles)
	var gaps []*amqp.Channel
	opened := 0
	for _, p := range list {
		between, err := a.several(p.number - opened - 1)
		if err != nil {
			return nil, err
		}
		gaps = append(gaps, between...)
		if p.ch, err = a.conn.Channel(); err != nil {
			return nil, err
		}
		if opened = p.number; p.role == nil {
			a.general = p.ch
		}
	}
	err := all(len(gaps), func(i int) error { return gaps[i].Close() })
	return slices.DeleteFunc(list, func(p *place) bool { return p.role == nil }), err
}

// places are the channels that roles need, and the general one, by number.
func places(roles []role) []*place {
	list := make([]*place, 0, len(roles)+1)
	for _, r := range roles {
		list = append(list, &place{role: r, number: int(r.channelNumber())})
	}
	slices.SortFunc(list, func(x, y *place) int { return x.number - y.number })
	free := 0
	for free < len(list) && list[free].number == free+1 {
		free++
	}
	return slices.Insert(list, free, &place{number: free + 1})
}

// several opens so many channels at once: one after the other they would take a round trip each.
func (a *attachment) several(n int) ([]*amqp.Channel, error) {
	list := make([]*amqp.Channel, n)
	err := all(n, func(i int) (err error) {
		list[i], err = a.conn.Channel()
		return err
	})
	return list, err
}

// all does a thing n times at once, and answers one of the errors.
func all(n int, do func(i int) error) error {
	errs := make([]error, n)
	var doing sync.WaitGroup
	for i := range n {
		doing.Go(func() { errs[i] = do(i) })
	}
	doing.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
