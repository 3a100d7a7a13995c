package sidecartest

import (
	"context"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// waitsForANode has calls that keep the front end from its input during an outage.
var waitsForANode = map[string]func(*application10){
	"an attach": func(a *application10) { _, _ = a.NewSender(a.s.soon(), "/queues/other", nil) },
	"a kept link": func(a *application10) {
		_, _ = a.NewSender(a.s.soon(), "/queues/results", &amqp10.SenderOptions{TargetExpiryTimeout: 5})
	},
	"an address": func(*application10) {},
	"a receiver": func(a *application10) { _, _ = a.NewReceiver(a.s.soon(), "/queues/other", nil) },
	"a management request": func(a *application10) {
		_ = a.requests.Send(a.s.soon(), managementRequest("GET", "/queues/other", nil), nil)
	},
	"a new secret": func(a *application10) {
		_ = a.requests.Send(a.s.soon(), managementRequest("PUT", "/auth/tokens", []byte("guest")), nil)
	},
}

func managementRequest(method, path string, body any) *amqp10.Message {
	if body == nil {
		body = amqp10.Null{}
	}
	return &amqp10.Message{Properties: &amqp10.MessageProperties{MessageID: "1", To: &path, Subject: &method}, Value: body}
}

// attachManagement sets requests.
func (a *application10) attachManagement() {
	responses := &amqp10.ReceiverOptions{Name: "management", RequestedSenderSettleMode: new(presettled)}
	_, err := a.NewReceiver(a.s.soon(), "/management", responses)
	a.s.must(err)
	a.requests, err = a.NewSender(a.s.soon(), "/management", &amqp10.SenderOptions{Name: "management", SettlementMode: new(presettled)})
	a.s.must(err)
}

// unbuffered10 returns an application whose writes return only once the sidecar has read them.
func (s *site) unbuffered10() *application10 {
	socket, err := s.sidecar.Dial("", "")
	s.must(err)
	return s.application10On(socket, loginOf("guest", "guest"))
}

// sendInOutage cuts the sidecar off, and sends presettled messages.
func (s *site) sendInOutage(wait func(*application10), count int) *application10 {
	s.bystander().declare("results", "other")
	a := s.unbuffered10()
	a.sender("/queues/results", presettled)
	a.attachManagement()
	anonymous, err := a.NewSender(s.soon(), "", &amqp10.SenderOptions{SettlementMode: new(presettled)})
	s.must(err)
	s.relay.set(cutAll)
	time.Sleep(2 * time.Second)
	go wait(a)
	time.Sleep(100 * time.Millisecond)
	ctx, cancel := context.WithTimeout(s.Context(), 5*time.Second)
	defer cancel()
	for i := range count {
		m := amqp10.NewMessage([]byte(strings.Repeat("x", 50_000)))
		m.Properties = &amqp10.MessageProperties{To: new("/queues/results")}
		if err := anonymous.Send(ctx, m, nil); err != nil {
			s.Fatalf("message %d: %v", i, err)
		}
	}
	time.Sleep(time.Second)
	return a
}

func TestTheSidecarReadsAnApplicationWhoseRequestWaitsForANode(t *testing.T) {
	const count = 120
	for name, wait := range waitsForANode {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				_ = s.sendInOutage(wait, count).socket.Close()
				if got := s.sidecar.Stats().BufferedBytes; got < (count-1)*50_000 {
					s.Errorf("the sidecar counts %d bytes", got)
				}
				time.Sleep(40 * time.Second)
				s.relay.set(nil)
				time.Sleep(20 * time.Second)
				if got, stats := len(s.bystander().takeAll("results")), s.sidecar.Stats(); got != count || stats.BufferedBytes != 0 {
					s.Errorf("%d of %d messages, and %+v", got, count, stats)
				}
			})
		})
	}
}

func TestTheMessagesBehindAWaitingRequestOutlastTheSidecarsClose(t *testing.T) {
	const count = 20
	arrive := func(s *site) {
		s.relay.set(nil)
		time.Sleep(30 * time.Second)
		if got, stats := len(s.bystander().takeAll("results")), s.sidecar.Stats(); got != count || stats.Discarded != 0 {
			s.Errorf("%d of %d messages, and %+v", got, count, stats)
		}
	}
	for ending, end := range map[string]func(*site){
		"a stop without a node": func(s *site) {
			if err := s.sidecar.Shutdown(s.soon()); err == nil || s.sidecar.Stats().Discarded != count {
				s.Errorf("the stop returned %v, with %+v", err, s.sidecar.Stats())
			}
		},
		"a stop before a node returns": func(s *site) {
			go s.sidecar.Shutdown(s.Context()) //nolint:errcheck // the messages are counted
			time.Sleep(5 * time.Second)
			arrive(s)
		},
		"a long outage": func(s *site) {
			time.Sleep(time.Minute)
			arrive(s)
		},
	} {
		for name, wait := range waitsForANode {
			t.Run(ending+"/"+name, func(t *testing.T) {
				withSite(t, func(s *site) {
					s.startSidecar(sidecar.Options{OutageTimeout: 20 * time.Second})
					s.sendInOutage(wait, count)
					end(s)
				})
			})
		}
	}
}

func TestARevokedPermissionRejectsOneMessageOfAnAnonymousLink(t *testing.T) {
	withSite(t, func(s *site) {
		nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
		s.bystander().declare("q")
		anonymous, err := s.application10On(s.connect(s.address), loginOf("ann", "secret")).NewSender(s.soon(), "", nil)
		s.must(err)
		send := func(to string) error {
			return anonymous.Send(s.soon(), &amqp10.Message{Properties: &amqp10.MessageProperties{To: &to}, Value: 1}, nil)
		}
		_ = send("/exchanges/amq.topic/key") // it has no queue
		nodetest.Call(s.T, s.n, "PUT", "/api/permissions/%2F/ann", `{"configure":"","write":"amq.default","read":""}`, 204)
		time.Sleep(100 * time.Millisecond)
		if err := send("/exchanges/amq.topic/key"); err == nil || !strings.Contains(err.Error(), "unauthorized-access") {
			s.Errorf("the forbidden message got %v", err)
		}
		s.must(send("/queues/q"))
	})
}
