package session

import (
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
)

// relaxingGroup counts the submissions that need no sync.
type relaxingGroup struct {
	fakeGroup
	relaxed int
}

func (g *relaxingGroup) SubmitRelaxed(_ []byte, _ int, later bool) error {
	g.relaxed++
	if later {
		g.later++
	}
	return nil
}

func TestOnlyCommandsThatPromiseNothingAreRelaxed(t *testing.T) {
	type step = func(*Session)
	do := func(cmd entry.Command) step {
		return func(s *Session) {
			s.promises.trackConfirms(cmd)
			s.promises.add(cmd)
		}
	}
	publish := func(s *Session) { s.promises.addPublish(0) }
	settle := func(s *Session) { s.promises.addSettle() }
	confirm, get := do(&entry.ConfirmSelect{}), do(&entry.Get{})
	for name, c := range map[string]struct {
		own, named, subscriber bool
		steps                  []step
		relaxed                bool
	}{
		"no confirms":                {steps: []step{publish, get, settle}, relaxed: true},
		"confirms":                   {steps: []step{confirm, publish}},
		"a reopened channel":         {steps: []step{confirm, do(&entry.ChannelClose{}), publish}, relaxed: true},
		"a presettled publish":       {steps: []step{confirm, (*Session).Presettled, publish}, relaxed: true},
		"the publish after it":       {steps: []step{confirm, (*Session).Presettled, publish, publish}},
		"a commit, and more":         {steps: []step{do(&entry.TxCommit{}), publish, get, settle}},
		"a durable queue":            {steps: []step{do(&entry.QueueDeclare{Durable: true})}},
		"a durable exchange":         {steps: []step{do(&entry.ExchangeDeclare{Durable: true})}},
		"transient objects":          {steps: []step{do(&entry.QueueDeclare{}), do(&entry.ExchangeDeclare{})}, relaxed: true},
		"a passive queue":            {steps: []step{do(&entry.QueueDeclare{Durable: true, Passive: true})}, relaxed: true},
		"a passive exchange":         {steps: []step{do(&entry.ExchangeDeclare{Durable: true, Passive: true})}, relaxed: true},
		"the broker's own session":   {own: true},
		"a named session":            {named: true},
		"a subscriber's QoS 0":       {named: true, subscriber: true, steps: []step{publish}, relaxed: true},
		"a subscriber's settlement":  {named: true, subscriber: true, steps: []step{settle}},
		"a subscriber's other steps": {named: true, subscriber: true, steps: []step{get}},
	} {
		g := &relaxingGroup{}
		s := &Session{group: &group{submitter: g}}
		s.grant.Named = c.named
		a := Attach{Own: c.own}
		if c.subscriber {
			a.Subscriber = &Subscriber{}
		}
		s.allowRelaxed(&a)
		for _, take := range c.steps {
			take(s)
		}
		err := errors.Join(s.submitNow(nil, 0), s.submitLater(nil, 0))
		if err != nil || g.relaxed != map[bool]int{true: 2}[c.relaxed] || g.later != 1 {
			t.Errorf("%s: of two submissions, %d are relaxed and %d deferred: %v", name, g.relaxed, g.later, err)
		}
	}
}
