package sidecar

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"math/big"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

// Package cmd/internal/testing/sidecartest has the tests that need a whole node.

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestOptionsAreChecked(t *testing.T) {
	for urls, want := range map[string]string{
		"broker":                     "broker:5672",
		"amqps://broker/":            "broker:5671",
		"amqp://[::1]:1 amqp://b:2":  "[::1]:1 b:2",
		"":                           "needs the URL",
		"http://broker":              "must have the form",
		"amqp://user:hunter2@broker": "no login",
		"amqp://broker/vhost":        "no login",
		"amqp://a amqps://b":         "all of the sidecar's URLs",
	} {
		o := Options{URLs: strings.Fields(urls)}
		addresses, err := o.complete()
		got := strings.Join(addresses, " ")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: %s, want %s", urls, got, want)
		}
	}
}

func TestALoginIsRepeatedWithTheNewestSecret(t *testing.T) {
	fields := func(secret string) string {
		return string(message.AppendTable(nil, message.Table{{Key: "LOGIN", Value: "ann"}, {Key: "PASSWORD", Value: secret}}))
	}
	for mechanism, responses := range map[string][2]string{
		"PLAIN":    {"\x00ann\x00old", "\x00ann\x00newest"},
		"AMQPLAIN": {fields("old"), fields("newest")},
		"EXTERNAL": {"any", "any"},
	} {
		var x login
		x.setStartOk(&wire.ConnectionStartOk{Mechanism: mechanism, Response: []byte(responses[0])})
		if m := decodeStartOk(x.startOkWith(new([]byte("newest")))); string(m.Response) != responses[1] {
			t.Errorf("%s: %q", mechanism, m.Response)
		}
	}
}

// rig is a sidecar on the host "pod", with the port 5672.
type rig struct {
	*Sidecar
	t       *testing.T
	network *simnet.Network
}

func withSidecar(t *testing.T, o Options, test func(*rig)) {
	replay.Test(t, func(t *testing.T) {
		r := &rig{t: t, network: simnet.New(time.Millisecond)}
		o.DialContext = r.network.Host("pod").DialContext
		o.Logger = slog.New(slog.DiscardHandler)
		o.OutageTimeout = 10 * time.Second
		r.Sidecar = must(New(o))
		go r.Serve(must(r.network.Host("pod").Listen("tcp", ":5672"))) //nolint:errcheck // clients would fail
		defer r.Shutdown(context.Background())                         //nolint:errcheck // likewise
		test(r)
		time.Sleep(time.Minute) // the servers notice their closed connections
	})
}

func (r *rig) listen(host, address string, serve func(net.Conn)) {
	l := must(r.network.Host(host).Listen("tcp", address))
	r.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			go func() {
				defer nc.Close()
				serve(nc)
			}()
		}
	}()
}

// otherBroker has no exact resume. It answers connection.open with answer, and then echoes its input.
func otherBroker(answer wire.Method) func(net.Conn) {
	return func(nc net.Conn) {
		s := socket{Conn: nc}
		_, _ = io.ReadFull(nc, make([]byte, len(header091)))
		for _, m := range []wire.Method{&wire.ConnectionStart{}, &wire.ConnectionTune{}} {
			_ = s.put(wire.AppendMethod(nil, 0, m))
			_, _ = s.nextFrame(time.Second)
		}
		if f, _ := s.nextFrame(time.Second); f.Method() == wire.IDConnectionOpen && writeFirst(&s, &s, wire.AppendMethod(nil, 0, answer)) {
			_, _ = io.Copy(nc, nc)
		}
	}
}

// converse opens a connection, sends "payload", and returns all that arrives.
func (r *rig) converse(from, to string) string {
	nc := must(r.network.Host(from).DialContext(r.t.Context(), "tcp", to))
	defer nc.Close()
	b := []byte(header091)
	for _, m := range []wire.Method{&wire.ConnectionStartOk{}, &wire.ConnectionTuneOk{}, &wire.ConnectionOpen{VirtualHost: "/"}} {
		b = wire.AppendMethod(b, 0, m)
	}
	must(nc.Write(append(b, "payload"...)))
	_ = nc.SetReadDeadline(time.Now().Add(time.Minute))
	answer, _ := io.ReadAll(nc)
	return string(answer)
}

func (r *rig) want(got, part string) {
	r.t.Helper()
	if !strings.Contains(got, part) {
		r.t.Errorf("got %q, want %q", got, part)
	}
}

func TestAnotherBrokerIsReachedAtANodeThatServes(t *testing.T) {
	withSidecar(t, Options{URLs: []string{"silent", "standby", "active"}}, func(r *rig) {
		r.network.Host("silent").PowerOff()
		r.listen("standby", ":5672", otherBroker(&wire.ConnectionClose{ReplyCode: wire.ReplyConnectionForced}))
		r.listen("active", ":5672", otherBroker(&wire.ConnectionOpenOk{}))
		for range 10 {
			r.want(r.converse("pod", "127.0.0.1:5672"), "payload")
		}
	})
}

func TestARemoteApplicationNeverLooksLocal(t *testing.T) {
	withSidecar(t, Options{URLs: []string{"127.0.0.1:5673"}}, func(r *rig) {
		r.listen("pod", ":5673", otherBroker(&wire.ConnectionOpenOk{}))
		r.want(r.converse("pod", "127.0.0.1:5672"), "payload")
		r.want(r.converse("stranger", "pod:5672"), "would look local")
	})
}

func TestAWrongAddressIsExplained(t *testing.T) {
	for address, want := range map[string]string{"127.0.0.1:5672": "the sidecar's own address", "web:80": "does not speak AMQP"} {
		withSidecar(t, Options{URLs: []string{address}}, func(r *rig) {
			r.listen("web", ":80", func(nc net.Conn) {
				_, _ = io.WriteString(nc, "HTTP/1.1 400 Bad Request\r\n")
				_, _ = io.Copy(io.Discard, nc)
			})
			r.want(r.converse("pod", "127.0.0.1:5672"), want)
		})
	}
}

func certificateFor(name string) tls.Certificate {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotAfter: time.Now().AddDate(100, 0, 0)}
	encoded := must(x509.CreateCertificate(nil, template, template, public, private))
	return tls.Certificate{Certificate: [][]byte{encoded}, PrivateKey: private, Leaf: must(x509.ParseCertificate(encoded))}
}

func TestCertificatesAreVerifiedAtLearnedAddressesAndLentOnlyToLocalApplications(t *testing.T) {
	for _, c := range []struct {
		name           string
		trusted, local bool
		want           string
	}{
		{"learned", true, true, "certified"},
		{"configured", true, true, "certified"},
		{"learned", true, false, "anonymous"},
		{"other", true, true, "certificate is valid for other"},
		{"learned", false, true, "unknown authority"},
	} {
		theirs := certificateFor(c.name)
		config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{certificateFor("ann")}}
		if c.trusted {
			config.RootCAs.AddCert(theirs.Leaf)
		}
		withSidecar(t, Options{URLs: []string{"amqps://configured"}, TLS: config}, func(r *rig) {
			r.listen("learned", ":5671", func(nc net.Conn) {
				server := tls.Server(nc, &tls.Config{Certificates: []tls.Certificate{theirs}, ClientAuth: tls.RequestClientCert})
				_ = server.Handshake()
				_, _ = io.WriteString(server, []string{"anonymous", "certified"}[len(server.ConnectionState().PeerCertificates)])
			})
			l, err := r.connect(r.t.Context(), &node{name: "learned:5671", address: "learned:5671"}, c.local, silenceTimeout)
			if err != nil {
				r.want(err.Error(), c.want)
				return
			}
			defer l.close()
			answer, _ := io.ReadAll(l)
			r.want(string(answer), c.want)
		})
	}
}

func TestNoConnectionWaitsForAnotherNodeOfASilentSite(t *testing.T) {
	withSidecar(t, Options{URLs: []string{"first", "second", "third"}}, func(r *rig) {
		first, second, third := r.nodes.all[0], r.nodes.all[1], r.nodes.all[2]
		r.nodes.markUp(first, "")
		r.nodes.markUp(second, "")
		r.nodes.failed(third, errUnavailable)
		time.Sleep(time.Second)
		r.nodes.failed(first, context.DeadlineExceeded)
		if n := r.nodes.choose(r.t.Context(), wish{vhost: "/"}, true); n != nil {
			r.t.Errorf("chose %s without a probe", n.address)
		}
	})
}

func TestANodeThatIsBackGetsNewConnections(t *testing.T) {
	withSidecar(t, Options{URLs: []string{"first", "second"}}, func(r *rig) {
		r.listen("first", ":5672", otherBroker(&wire.ConnectionOpenOk{KnownHosts: "first"}))
		r.want(r.converse("pod", "127.0.0.1:5672"), "first")
		r.listen("second", ":5672", otherBroker(&wire.ConnectionOpenOk{KnownHosts: "second"}))
		time.Sleep(2 * upkeepPause)
		var all strings.Builder
		for range 40 {
			all.WriteString(r.converse("pod", "127.0.0.1:5672"))
		}
		r.want(all.String(), "first")
		r.want(all.String(), "second")
	})
}

// After half a frame, further input would reach the node as garbage.
func TestAFailedWriteBreaksTheLink(t *testing.T) {
	withSidecar(t, Options{URLs: []string{"a"}}, func(r *rig) {
		app, node := net.Pipe()
		c := newApplicationConn(newApplication(r.Sidecar, app))
		c.link = &link{socket: socket{Conn: node}, beat: true}
		_ = node.Close()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.sendNow()
		if c.link.broken == nil {
			r.t.Error("the link is still in use")
		}
	})
}
