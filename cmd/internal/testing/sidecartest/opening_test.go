package sidecartest

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// openWithin returns a connection, or nil if its handshake takes longer than an impatient library allows.
func (s *site) openWithin(limit time.Duration, login, vhost string) *amqp.Connection {
	url := "amqp://" + login + "@host/" + vhost
	conn, err := amqp.DialConfig(url, amqp.Config{Heartbeat: 2 * time.Second, Dial: func(_, _ string) (net.Conn, error) {
		nc := s.connect(s.address)
		return nc, nc.SetDeadline(time.Now().Add(limit))
	}})
	if err != nil {
		return nil
	}
	return conn
}

func TestOnlyAKnownLoginOpensEarlyInAnOutage(t *testing.T) {
	for name, outage := range map[string]defect{"dead": {refuses: true}, "silent": {holdsUp: true, holdsDown: true}} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				path := s.behindHop(sidecar.Options{})
				nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
				s.must(s.application().conn.Close())
				s.must(s.applicationAt("ann:secret@"+s.address, nil).conn.Close())
				nodetest.Call(s.T, s.n, "DELETE", "/api/users/ann", "", 204)
				end := path.begin(outage)
				known, deleted := s.openWithin(time.Second, "guest:guest", ""), s.openWithin(time.Second, "ann:secret", "")
				if known == nil || deleted == nil {
					s.Fatal("a known login has had to wait")
				}
				for login, vhost := range map[string]string{"guest:wrong": "", "guest:guest": "other"} {
					if s.openWithin(time.Second, login, vhost) != nil {
						s.Errorf("%s has opened the vhost %q without a node", login, vhost)
					}
				}
				time.Sleep(20 * time.Second)
				if s.openWithin(time.Second, "guest:guest", "") != nil {
					s.Error("a connection has opened late in the outage")
				}
				time.AfterFunc(time.Second, end)
				if _, err := deleted.Channel(); err == nil || !strings.Contains(err.Error(), "403") {
					s.Errorf("a deleted user's first channel: %v", err)
				}
				_, err := known.Channel()
				s.must(err)
			})
		})
	}
}

func TestNoHeartbeatPrecedesTheEndOfAHandshake(t *testing.T) {
	withSite(t, func(s *site) {
		s.relay.set(func(_ *link, f *wire.Frame, _ bool) verdict {
			if methodOf(f) == idHello {
				return cutBefore
			}
			return pass
		})
		time.AfterFunc(10*time.Second, func() { s.relay.set(nil) })
		c := &client{Conn: s.connect(s.address), out: []byte("AMQP\x00\x00\x09\x01")}
		c.send(0, &wire.ConnectionStartOk{Mechanism: "PLAIN", Response: []byte("\x00guest\x00guest")})
		c.send(0, &wire.ConnectionTuneOk{Heartbeat: 2})
		c.send(0, &wire.ConnectionOpen{VirtualHost: "/"})
		c.flush()
		r := bufio.NewReader(c)
		for _, want := range []wire.ID{wire.IDConnectionStart, wire.IDConnectionTune, wire.IDConnectionOpenOk} {
			if f, _ := readFrame(r); methodOf(&f) != want {
				s.Fatalf("got %+v, want %v", f, want)
			}
		}
	})
}

func TestATicketResumesItsOwnSessionAndNothingElse(t *testing.T) {
	withSite(t, func(s *site) {
		nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
		var ticket string
		s.relay.set(func(_ *link, f *wire.Frame, _ bool) verdict {
			if methodOf(f) == idResumed {
				ticket = string(regexp.MustCompile(`\{".*"\}`).Find(f.Payload))
			}
			return pass
		})
		a := s.applicationAt("ann:secret@"+s.address, nil)
		nodetest.Call(s.T, s.n, "PUT", "/api/users/ann", `{"password":"changed","tags":""}`, 204)
		s.restart()
		a.wantOpen()
		_, listing := nodetest.Ask(s.T, s.n, "/api/connections")
		if strings.Contains(listing, "ticket") || !strings.Contains(listing, "ann") {
			s.Errorf("the listing is %s", listing)
		}
		for _, address := range []string{s.direct(), s.address} {
			c := s.newClient(address, "x-resume-ticket", ticket)
			time.Sleep(time.Second)
			if got := c.take(); !strings.Contains(got, "can only resume its own session") {
				s.Errorf("a new connection with the ticket has got\n%s", got)
			}
		}
		s.relay.set(cutAll)
		time.Sleep(2 * time.Second)
		nodetest.Call(s.T, s.n, "DELETE", "/api/users/ann", "", 204)
		nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
		s.relay.set(nil)
		a.wantClosed(320, "")
	})
}

func TestAConfiguredStrangerIsUsedOnlyWhenTheKnownDeploymentHasVanished(t *testing.T) {
	withSite(t, func(s *site) {
		settings := nodetest.Settings(s.T, 1)
		settings.AMQP = nodetest.Addresses(s.T, 1)[0]
		s.startSidecar(sidecar.Options{URLs: []string{s.settings.AMQP, settings.AMQP}})
		a := s.application().declare("q")
		a.publish("q", 0, 3)
		stranger := s.start(settings)
		var logins atomic.Int32
		s.relay.set(func(l *link, f *wire.Frame, _ bool) verdict {
			if l.RemoteAddr().String() == settings.AMQP && bytes.Contains(f.Payload, []byte("guest")) {
				logins.Add(1)
			}
			return pass
		})
		nodetest.Stop(s.T, s.n)
		s.newClient(s.address)
		time.Sleep(30 * time.Second)
		s.n = s.start(s.settings)
		for range 10 {
			s.application()
		}
		a.wantOpen()
		if logins.Load() > 0 {
			s.Errorf("the stranger has got %d passwords", logins.Load())
		}
		s.wantLog("leads to another deployment")
		nodetest.Stop(s.T, s.n)
		s.n = stranger
		a.publish("q", 3, 5)
		a.publish("missing", 0, 1)
		a.wantClosed(320, "another deployment")
		time.Sleep(5 * time.Second)
		s.application().declare("q")
		time.Sleep(10 * time.Second)
		if stats := s.sidecar.Stats(); stats.Discarded != 1 {
			s.Errorf("%+v", stats)
		}
		s.application().publish("q", 5, 6)
		s.wantNumbers("q", 3, 6)
		s.wantLog("changed to another deployment")
	})
}

func TestEachAddressOfANameIsANodeEvenWithoutNameServers(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(true)
		var down atomic.Bool
		s.startSidecar(sidecar.Options{
			URLs: []string{"both"}, NoDiscovery: true,
			LookupHost: func(context.Context, string) ([]string, error) {
				time.Sleep(5 * time.Second)
				if down.Load() {
					return nil, errors.New("no name server answers")
				}
				return []string{"10.0.0.1", "10.0.0.2"}, nil
			},
			DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
				routes := map[string]string{"10.0.0.1:5672": s.settings.AMQP, "10.0.0.2:5672": s.otherSettings.AMQP}
				return nodetest.Connect(network, routes[address])
			},
		})
		a := s.application()
		down.Store(true)
		time.Sleep(12 * time.Second)
		s.switchOver()
		began := time.Now()
		a.wantOpen()
		if waited := time.Since(began); waited > time.Second {
			s.Errorf("the application has waited %v", waited)
		}
	})
}
