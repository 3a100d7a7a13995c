package core

import (
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/message"
)

// Destinations names the queues that a message would enter if it was published in vhost now, none
// where it routes nowhere. It is for whoever studies a state that no node serves. Errors: no such
// vhost, or a record that a publish would be refused for.
func (m *Machine) Destinations(vhost string, record []byte) ([]string, error) {
	v := m.vhost[vhost]
	if v == nil {
		return nil, fmt.Errorf("no vhost %q in group %d", vhost, m.group)
	}
	if err := message.ParseRecord(record, &m.record); err != nil {
		return nil, err
	}
	if code, text := m.route(v, false); code != CodeOK {
		return nil, errors.New(text)
	}
	names := make([]string, len(m.routes))
	for i, id := range m.routes {
		names[i] = v.queueByID(id).Name
	}
	return names, nil
}

// WayInfo is how a message would go, for people who ask.
type WayInfo struct {
	Queues    []string
	Exchanges []string // that it comes by, in this order; the default one is not among them
	Bindings  []BindingInfo
	// Alternates are exchanges whose alternate exchange gets the message, since they lead it nowhere.
	Alternates map[string]string
	Delayed    []string // exchanges that hold it back first
	ByChance   bool     // another message like it may come to other queues
}

// Explain finds the way that a message would go if it was published in vhost now. Nothing is
// published or counted. Errors: those of Destinations.
func (m *Machine) Explain(vhost string, record []byte) (x WayInfo, err error) {
	v := m.vhost[vhost]
	if v == nil {
		return x, fmt.Errorf("no vhost %q in group %d", vhost, m.group)
	}
	if err := message.ParseRecord(record, &m.record); err != nil {
		return x, err
	}
	code, text := v.checkPublish(m.record.Exchange)
	var keys [][]byte
	if code == CodeOK {
		keys, code, text = m.allKeys()
	}
	if code != CodeOK {
		return x, errors.New(text)
	}
	v.router.Seed(v.Messages)
	queues, way := v.router.Explain(m.record.Exchange, keys, m.fieldsFor(v))
	if _, ok := v.router.Steps(); !ok || !v.explainable(way.Exchanges, m.budget.message) {
		return x, errors.New(m.tooMuchRouting(v, string(m.record.Exchange)))
	}
	x = WayInfo{Exchanges: way.Exchanges, Delayed: way.Held, ByChance: way.ByChance, Alternates: map[string]string{}}
	for _, id := range queues {
		name := v.queueByID(id).Name
		x.Queues = append(x.Queues, name)
		if len(m.record.Exchange) == 0 {
			x.Bindings = append(x.Bindings, BindingInfo{Vhost: v.Name, Destination: name, ToQueue: true, Key: name})
		}
	}
	for _, pair := range way.Alternates {
		x.Alternates[pair[0]] = pair[1]
	}
	for _, name := range way.Exchanges {
		met := len(x.Bindings)
		for _, b := range v.exchange[name].from {
			if way.Passes(name, b.dest(), b.Key, tableOf(b.Arguments)) {
				x.Bindings = append(x.Bindings, b.info(v))
			}
		}
		slices.SortFunc(x.Bindings[met:], BindingInfo.Compare)
	}
	return x, nil
}

// stepsExplained is the cost of testing one binding for an explanation, without its arguments.
const stepsExplained = 10

// explainable reports whether the bindings of some exchanges can be tested within so many steps.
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
