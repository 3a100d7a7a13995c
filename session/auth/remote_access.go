package auth

import (
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/topic"
)

const (
	// DecisionLifetime is the time after which a session renews a decision of an Authorizer.
	DecisionLifetime = time.Minute
	// renewalWait is how long a session waits for a renewal. It then continues with the old decision.
	renewalWait = 250 * time.Millisecond
)

// remoteDecisions caches the decisions of an Authorizer for one Access. A permission in use
// outlasts a failure of the Authorizer, so that an outage stops no running publisher.
type remoteDecisions struct {
	remote  *Remote
	known   map[Question]remoteDecision
	renewal chan renewal // not nil while a decision is being renewed
}

type remoteDecision struct {
	allowed bool
	at      time.Time
}

type renewal struct {
	question Question
	allowed  bool
}

// decide returns a cached permission, or calls the Authorizer. A denial is cached only if
// reuseDenial is set, so that a new permission applies at once.
func (d *remoteDecisions) decide(q Question, reuseDenial bool) (bool, error) {
	select {
	case r := <-d.renewal:
		d.renewed(r)
	default:
	}
	if old, ok := d.known[q]; old.allowed || (ok && reuseDenial) {
		if d.renewal != nil || time.Since(old.at) < DecisionLifetime {
			return old.allowed, nil
		}
		return d.renew(q, old.allowed), nil
	}
	ok, err := d.remote.ask(q)
	if err == nil && len(q.Key) <= topic.KeyBytesMax { // the keys of long MQTT topics would take too much memory
		d.store(q, ok)
	}
	return ok, err
}

func (d *remoteDecisions) store(q Question, allowed bool) {
	if _, known := d.known[q]; !known && len(d.known) >= decidedMax {
		for other := range d.known {
			delete(d.known, other)
			break
		}
	}
	d.known[q] = remoteDecision{allowed, time.Now()}
}

// renew repeats a question in the background. It returns the new decision if that arrives within
// renewalWait, and the old one otherwise.
func (d *remoteDecisions) renew(q Question, old bool) bool {
	result := make(chan renewal, 1)
	d.renewal = result
	go func() {
		defer panics.Recover(nil, panics.Connection, nil)
		r := renewal{q, old}
		defer func() { result <- r }()
		if ok, err := d.remote.authorize(q); err == nil {
			r.allowed = ok
		}
	}()
	select {
	case r := <-result:
		d.renewed(r)
		return r.allowed
	case <-time.After(renewalWait):
		return old
	}
}

func (d *remoteDecisions) renewed(r renewal) {
	d.renewal = nil
	d.store(r.question, r.allowed)
}

// Remote returns the user's Grants if an Authorizer decides them, or else nil. It is safe from any
// goroutine.
func (a *Access) Remote() *Remote {
	if t := a.source.Load().external; t != nil {
		return t.who.Remote()
	}
	return nil
}

// ReadsExchange reports whether the user may read an exchange. It is for checks that no client has
// requested: unlike May, it reuses the denials of an Authorizer.
func (a *Access) ReadsExchange(name string) bool {
	a.refresh()
	if a.remote == nil {
		return a.decide(Read, Exchange, name) == allowed
	}
	ok, _ := a.remote.decide(Question{Vhost: a.vhost, Kind: Exchange, Name: name, Operation: Read}, true)
	return ok
}

func (a *Access) mayRemotely(op Operation, kind, name string) string {
	sufficient := []Operation{op}
	if op == Any {
		sufficient = []Operation{Configure, Write, Read}
	}
	var err error
	for _, each := range sufficient {
		var ok bool
		if ok, err = a.remote.decide(Question{Vhost: a.vhost, Kind: kind, Name: name, Operation: each}, false); ok {
			return ""
		}
	}
	return withCause(err, a.refusal(denied, op, kind, name))
}

func (a *Access) mayTopicRemotely(op Operation, exchange, key string) string {
	q := Question{Vhost: a.vhost, Kind: Topic, Name: exchange, Key: key, Operation: op, ClientID: a.clientID}
	if exchange == "" || (!a.remote.known[q].allowed && !a.isTopic(exchange)) {
		return ""
	}
	ok, err := a.remote.decide(q, false)
	if ok {
		return ""
	}
	return withCause(err, a.topicRefusal(denied, op, exchange, key))
}

func (a *Access) mayPublishRemotely(exchange, key []byte) (refusal string, topics bool) {
	if a.name != string(exchange) {
		a.name = string(exchange)
	}
	if a.key != string(key) {
		a.key = string(key)
	}
	if text := a.May(Write, Exchange, a.name); text != "" {
		return text, false
	}
	return a.MayTopic(Write, a.name, a.key), true
}

// withCause puts an Authorizer's error before a refusal, whose end AMQP 0-9-1 may truncate.
func withCause(err error, refusal string) string {
	if err == nil {
		return refusal
	}
	return err.Error() + ": " + refusal
}
