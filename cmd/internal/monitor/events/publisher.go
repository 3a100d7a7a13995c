package events

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

const (
	channel = 1
	// attachTimeout is how long reports wait for their vhost to become available.
	attachTimeout = 30 * time.Second
	attachPause   = 100 * time.Millisecond
)

var errTooLarge = errors.New("the headers are too large or too deeply nested")

// publisher publishes to one built-in exchange of one vhost, and attaches a session when it needs
// one.
type publisher struct {
	hub     *Hub
	to      address
	session *session.Session // nil if none is attached
	results *results         // receives the session's confirms
}

// publish publishes a batch, waits for its confirms, and counts the outcome.
func (p *publisher) publish(ctx context.Context, batch []report) {
	if err := p.attach(ctx); err != nil {
		p.drop(len(batch), err.Error())
		return
	}
	sent := 0
	for _, r := range batch {
		switch err := p.encode(r); {
		case err == nil:
			sent++
		case !errors.Is(err, errSkip):
			p.drop(1, err.Error())
		}
	}
	_ = p.session.Flush() // after an error the session is closed, which await reports
	confirmed, cause := p.results.await(ctx, sent)
	p.to.feed.published.Add(uint64(confirmed))
	p.drop(sent-confirmed, cause)
}

// unwanted reports whether the pending messages should be discarded, because nobody is to receive
// them any more.
func (p *publisher) unwanted() bool {
	f := p.to.feed
	return (f.boundIn != nil && f.bound.Load() == 0) || p.hub.cluster.Silent(p.to.vhost)
}

func (p *publisher) drop(n int, cause string) {
	if n > 0 && !p.unwanted() {
		p.hub.drop(p.to, n, cause)
	}
}

// attach makes sure that the publisher has a working session. That fails on a standby.
func (p *publisher) attach(ctx context.Context) error {
	if p.session != nil && !p.results.Ending() {
		return nil
	}
	p.close()
	stopped := ctx.Err
	ctx, cancel := context.WithTimeout(ctx, attachTimeout)
	defer cancel()
	for {
		r := &results{changed: task.NewSignal(), stopped: stopped}
		s, err := p.hub.cluster.Attach(ctx, session.Attach{Vhost: p.to.vhost, Connection: core.ReportsConnection, Own: true}, r)
		if err == nil {
			p.session = s
			p.results = r
			s.Do(&entry.ChannelOpen{Ref: entry.Ref{Channel: channel}})
			s.Do(&entry.ConfirmSelect{Ref: entry.Ref{Channel: channel}, NoWait: true})
			return nil
		}
		if p.unwanted() {
			return err
		}
		if !task.Sleep(ctx, attachPause) {
			return err
		}
	}
}

func (p *publisher) close() {
	if p.session != nil {
		p.session.End()
		p.session = nil
	}
}

// encode adds a report to the session's commands, unless clients could not receive it.
func (p *publisher) encode(r report) error {
	m, err := r.build()
	if err != nil {
		return err
	}
	m.Form = message.FormAMQP091
	m.Exchange = []byte(p.to.feed.exchange)
	m.BodySize = uint64(len(m.Body))
	if session.ValidateMessage(&m) != nil || message.CheckProperties(m.Properties) != nil {
		return errTooLarge
	}
	inPieces := session.SplitBody(p.session, channel, &m)
	p.session.Presettled() // nobody repeats a report, so a full queue must not take it from the others
	p.session.Publish(channel, false, inPieces, &m)
	return nil
}

// results receives the events of the publishing session, and counts its confirms and nacks.
type results struct {
	changed task.Signal
	stopped func() error // returns an error once the node is stopping

	mu                sync.Mutex
	confirmed, nacked int
	cause             string // the reason for the last nack, or for the session's failure
	failed            bool
}

// Events implements session.Endpoint.
func (r *results) Events(events []session.Event) {
	defer r.changed.Wake()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range events {
		switch e := &events[i]; e.Kind {
		case core.EffectConfirmed:
			r.confirmed += int(e.Count)
		case core.EffectNacked:
			r.nacked += int(e.Count)
			r.cause = "queue '" + e.Name + "' is full"
		case core.EffectRefused:
			r.failed = true
			r.cause = e.Text
		}
	}
}

// Closed implements session.Endpoint.
func (r *results) Closed(err *session.Error) {
	r.Events([]session.Event{{Kind: core.EffectRefused, Text: err.Text}})
}

// Ending implements session.Endpoint.
func (r *results) Ending() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed || r.stopped() != nil
}

// await waits for the answers to n publishes, and returns how many were confirmed and why the
// others were not.
func (r *results) await(ctx context.Context, n int) (confirmed int, cause string) {
	for {
		r.mu.Lock()
		done := r.failed || r.confirmed+r.nacked >= n || ctx.Err() != nil
		if confirmed, cause = r.confirmed, r.cause; done {
			r.confirmed = 0
			r.nacked = 0
		}
		r.mu.Unlock()
		if done {
			return confirmed, cause
		}
		select {
		case <-r.changed:
		case <-ctx.Done():
		}
	}
}
