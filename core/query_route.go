package core

import (
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/message"
)

// Destinations returns the names of the queues that a message would enter if it were published now.
// It is for offline analysis of a state. It fails if the vhost does not exist or the publish would
// be refused.
func (m *Machine) Destinations(vhost string, record []byte) ([]string, error) {
	v := m.vhost[vhost]
	if v == nil {
		return nil, fmt.Errorf("no vhost %q in group %d", vhost, m.group)
	}
	p := newPublication()
	p.divisible = true
	if err := message.ParseRecord(record, &p.record); err != nil {
		return nil, err
	}
	if code, text := v.route(&m.context, p, false); code != CodeOK {
		return nil, errors.New(text)
	}
	names := make([]string, len(p.routes))
	for i, id := range p.routes {
		names[i] = v.queueByID(id).Name
	}
	return names, nil
}

// WayInfo explains to an operator how a message would be routed.
type WayInfo struct {
	Queues    []string
	Exchanges []string // the exchanges that it passes, in order, without the default exchange
	Bindings  []BindingInfo
	// Alternates maps each exchange that has no route for the message to its alternate exchange.
	Alternates map[string]string
	Delayed    []string // the exchanges that would delay it
	ByChance   bool     // routing is random, so an identical message may reach other queues
}

// Explain returns how a message would be routed if it were published now, without publishing or
// counting it. It fails like Destinations.
func (m *View) Explain(vhost string, record []byte) (x WayInfo, err error) {
	v := m.vhost[vhost]
	if v == nil {
		return x, fmt.Errorf("no vhost %q in group %d", vhost, m.group)
	}
	p := newPublication()
	if err := message.ParseRecord(record, &p.record); err != nil {
		return x, err
	}
	code, text := v.checkPublish(p.record.Exchange)
	var keys [][]byte
	if code == CodeOK {
		keys, code, text = m.allKeys(p)
	}
	if code != CodeOK {
		return x, errors.New(text)
	}
	v.router.Seed(v.Messages)
	queues, way := v.router.Explain(p.record.Exchange, keys, p.fieldsFor(v))
	if _, ok := v.router.Steps(); !ok || !v.explainable(way.Exchanges, m.budget.message) {
		return x, errors.New(m.tooMuchRouting(v, string(p.record.Exchange)))
	}
	x = WayInfo{Exchanges: way.Exchanges, Delayed: way.Held, ByChance: way.ByChance, Alternates: map[string]string{}}
	for _, id := range queues {
		name := v.queueByID(id).Name
		x.Queues = append(x.Queues, name)
		if len(p.record.Exchange) == 0 {
			x.Bindings = append(x.Bindings, BindingInfo{Vhost: v.Name, Destination: name, ToQueue: true, Key: name})
		}
	}
	for _, pair := range way.Alternates {
		x.Alternates[pair[0]] = pair[1]
	}
	for _, name := range way.Exchanges {
		met := len(x.Bindings)
		for _, b := range v.exchange[name].from {
			if way.Passes(name, b.dest(), b.Key, message.TableOf(b.Arguments)) {
				x.Bindings = append(x.Bindings, b.info(v))
			}
		}
		slices.SortFunc(x.Bindings[met:], BindingInfo.Compare)
	}
	return x, nil
}

// stepsExplained is the cost of testing one binding, without its arguments, when showing an
// operator how a message would be routed.
const stepsExplained = 10

// explainable reports whether testing all bindings of the exchanges costs at most steps.
func (v *vhost) explainable(exchanges []string, steps int) bool {
	for _, name := range exchanges {
		for _, b := range v.exchange[name].from {
			steps -= stepsExplained + stepsByte*len(b.Arguments)
			if steps < 0 {
				return false
			}
		}
	}
	return true
}
