package bridge

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/core/message"
	values "github.com/understudy-mq/understudy/core/message/amqp10"
)

const (
	headerReason = "x-set-aside-reason"
	asideSuffix  = ".set-aside"
)

// SetAside describes the messages that a bridge could never deliver.
type SetAside struct {
	Queue, URI string
	Messages   int
	Reason     string // why the last message was set aside; "" after a restart
}

// asideQueue returns the name of the queue for the undeliverable messages of a bridge.
func asideQueue(name string) string {
	return strings.ToValidUTF8(name[:min(len(name), 200)], "") + asideSuffix
}

// setAside stores an undeliverable message, marked with the reason, in a queue at the first broker
// in places that accepts it. It returns that broker.
func (w *world) setAside(ctx context.Context, places []place, by caller, queue string, m *parcel, reason error) (place, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	var errs []error
	for _, form := range asideForms(m, reason.Error(), by.user, places) {
		err := w.deposit(ctx, form.at, by, &terminus{queue: queue, address: convert.Queue(queue)}, form.parcel)
		if err == nil {
			return form.at, nil
		}
		errs = append(errs, fmt.Errorf("queue '%s' at %s: %w", queue, form.at, err))
	}
	return place{}, errors.Join(errs...)
}

type asideForm struct {
	*parcel
	at place
}

// asideForms returns the ways to store a message, the most faithful first. The last resort is its
// bytes as the body of a plain message. No form expires or is copied to other queues.
func asideForms(m *parcel, reason, owner string, places []place) (forms []asideForm) {
	for _, at := range places {
		user, _ := at.login(owner)
		marked := *m
		marked.change091 = func(m *parcel) {
			m.keepUser(user)
			if copies := m.header("CC"); copies != nil {
				m.setHeader("x-original-cc", copies)
			}
			m.removeHeaders(func(key, _ []byte) bool { return string(key) == "CC" || string(key) == "BCC" })
			m.edit(func(p *message.Properties) {
				p.Set = p.Set&^message.PropExpiration | message.PropDeliveryMode
				p.DeliveryMode = 2
			})
			m.setHeader(headerReason, reason)
		}
		marked.change10 = func(s *sections) {
			s.keepUser(user)
			s.header = withElement(withElement(s.header, 0, true), headerTTL, nil)
			s.annotations = withoutKeys(s.annotations, func(key string, _ []byte) bool { return key == "x-cc" })
			s.annotate(values.Map{{Key: headerReason, Value: strings.ToValidUTF8(reason, "?")}})
		}
		forms = append(forms, asideForm{&marked, at})
	}
	plain := &parcel{
		body:       m.body,
		id:         m.id,
		properties: message.AppendProperties(nil, &message.Properties{Set: message.PropDeliveryMode, DeliveryMode: 2}),
	}
	plain.setHeader(headerReason, reason)
	if !m.is10 {
		plain.body = append(append([]byte{}, m.properties...), m.body...)
	}
	plain.setHeader("x-set-aside-encoding", map[bool]string{true: "amqp-1.0", false: "amqp-0-9-1"}[m.is10])
	for _, at := range places {
		forms = append(forms, asideForm{plain, at})
	}
	return forms
}

// deposit declares a queue and publishes one message to it in the message's own protocol.
func (w *world) deposit(ctx context.Context, at place, by caller, to *terminus, m *parcel) error {
	var d destination
	d, err := w.destination091(ctx, at, to, by, 1)
	if err != nil {
		return err
	}
	defer d.leave()
	if err := d.open(ctx); err != nil {
		return err
	}
	if m.is10 {
		if d, err = w.destination10(ctx, at, to, by, 1); err != nil {
			return err
		}
		defer d.leave()
		if err := d.open(ctx); err != nil {
			return err
		}
	}
	return sendOne(ctx, d, m)
}

func sendOne(ctx context.Context, d destination, m *parcel) error {
	for sent := false; ; {
		if !sent && d.ready() {
			if err := d.send(m, true); err != nil {
				return err
			}
			sent = true
		}
		select {
		case a := <-d.answers():
			if a != (answer{}) {
				return a.refusal
			}
		case <-d.ended():
			return d.why()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// setAside returns the function that stores the bridge's undeliverable messages in a separate
// queue. That queue is in the bridge's own vhost or, failing that, at the source broker, which can
// take a message that is too large for this cluster.
func (w *worker) setAside(from place) func(context.Context, *parcel, error) error {
	return func(ctx context.Context, m *parcel, reason error) error {
		queue := asideQueue(w.bridge.Name)
		own := place{vhost: w.bridge.Vhost}
		at, err := w.s.world.setAside(ctx, []place{own, from}, w.as(session{}), queue, m, reason)
		if err != nil {
			return err
		}
		w.log.Warn("bridge has set a message aside", "queue", queue, "at", at.String(), "reason", reason)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.status.Aside.Reason = reason.Error(); at.String() != own.String() {
			w.status.Aside.URI = at.String()
			w.status.Aside.Messages++
		}
		return nil
	}
}
