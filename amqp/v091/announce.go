package v091

import (
	"encoding/json"
	"strconv"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// A queue that is bound to one of the broker's status exchanges gets a message with the current
// state at once, and another for each change. amq.session has the routing keys hosts, generation
// and session; the last describes the session that made the binding. amq.failover, and amq.qpid
// with the key cluster, list the hosts in Qpid's format.

// AnnounceListeners returns the message that lists the cluster's nodes, in the format of the given
// status exchange. secure says that the addresses require TLS.
func AnnounceListeners(exchange string, hosts []string, secure bool) (key string, properties, body []byte) {
	scheme := "amqp:tcp:"
	if secure {
		scheme = "amqp:ssl:"
	}
	key = "hosts"
	headers := message.Table{{Key: "x-session-hosts", Value: joinHosts(hosts)}}
	if exchange != "amq.session" {
		key = "cluster"
		urls := make([]any, len(hosts))
		for i, h := range hosts {
			urls[i] = scheme + h
		}
		headers = message.Table{{Key: "amq.failover", Value: urls}}
	}
	body, err := json.Marshal(hosts)
	if err != nil || exchange != "amq.session" { // Qpid's format has no body
		body = nil
	}
	return key, announcement(headers), body
}

// AnnounceGeneration returns the message about the cluster's generation, which a promotion raises.
func AnnounceGeneration(generation uint64) (properties, body []byte) {
	body = strconv.AppendUint(nil, generation, 10)
	return announcement(message.Table{{Key: "x-session-generation", Value: int64(generation)}}), body
}

func announcement(headers message.Table) []byte {
	return message.AppendProperties(nil, &message.Properties{
		Set: message.PropContentType | message.PropHeaders, ContentType: "application/json", Headers: message.AppendTable(nil, headers),
	})
}

// bindAnnouncements binds a queue to a status exchange, and records which status message the queue
// gets once the binding is applied.
func (r *receiver) bindAnnouncements(ch *channel, m *wire.QueueBind) *fault {
	if fault := checkTable(m.ID(), m.Arguments); fault != nil {
		return fault
	}
	w := wanted{purpose: wantHosts, quietly: m.NoWait, source: m.Exchange, queue: m.Queue}
	if m.Exchange == "amq.session" {
		switch m.RoutingKey {
		case "generation":
			w.purpose = wantGeneration
		case "session":
			w.purpose = wantSession
		}
	}
	if r.exact == nil {
		r.shared.answers.expect(ch.number, w)
	}
	ref := entry.Ref{Channel: ch.number}
	r.session.Do(&entry.QueueBind{Binding: entry.Binding{
		Ref: ref, Destination: m.Queue, Source: m.Exchange, Key: m.RoutingKey, Arguments: m.Arguments, NoWait: m.NoWait && r.exact != nil,
	}})
	if r.exact != nil {
		r.echo(ch.number, w)
	}
	if w.purpose == wantSession {
		r.askStatus(ch, wanted{purpose: wantAnnounced, queue: m.Queue})
	}
	return nil
}

// bound sends the current status to a queue that was just bound to a status exchange.
func (s *sender) bound(w wanted, e *session.Event) {
	switch w.purpose {
	case wantHosts:
		_, properties, body := AnnounceListeners(w.source, s.hosts(), s.hostsTLS)
		s.announce(w.queue, properties, body)
	case wantGeneration:
		generation, _ := core.EpochParts(e.Epoch)
		properties, body := AnnounceGeneration(generation)
		s.announce(w.queue, properties, body)
	}
}
