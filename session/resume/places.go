package resume

import (
	"cmp"
	"slices"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"
)

// place is the channel of a Publisher or Consumer. It keeps its number across connections, because
// the broker tracks deliveries by channel number.
type place struct {
	role   role // nil for the general channel
	number int
	ch     *amqp.Channel
}

// openAll opens a new connection's channels: that of each Publisher and Consumer under its former
// number, and the one for Session.Do under the first free number. amqp091-go numbers channels
// consecutively, so gaps are filled with temporary channels.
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

// places returns the channels to open, sorted by number: one for each Publisher and Consumer, and
// one for Session.Do.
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

// several opens n channels concurrently, to avoid a round trip for each.
func (a *attachment) several(n int) ([]*amqp.Channel, error) {
	list := make([]*amqp.Channel, n)
	err := all(n, func(i int) (err error) {
		list[i], err = a.conn.Channel()
		return err
	})
	return list, err
}

// all runs do(0) to do(n-1) concurrently, and returns one of their errors.
func all(n int, do func(i int) error) error {
	errs := make([]error, n)
	var doing sync.WaitGroup
	for i := range n {
		doing.Go(func() { errs[i] = do(i) })
	}
	doing.Wait()
	return cmp.Or(errs...)
}
