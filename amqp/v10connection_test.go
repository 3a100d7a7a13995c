package amqp_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	v10 "github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/session"
)

// Covers a problem reported in Azure/amqpnetlite#238, rabbitmq/rabbitmq-amqp1.0#6
func TestEmptyFramesKeepAConnection(t *testing.T) {
	attaches := func(o *amqp.Options) {
		o.Endpoint.Attach = func(context.Context, session.Attach, session.Endpoint) (endpoint.Session, error) {
			return silentSession{}, nil
		}
		o.Endpoint.Authenticate = func(user, _ string, _ net.Addr) (string, error) { return user, nil }
	}
	serveInMemory(t, attaches, nil, func(s *amqp.Server, l *memoryListener) {
		nc := l.dial()
		go func() { _, _ = io.Copy(io.Discard, nc) }()
		empty := []byte{0, 0, 0, 8, 2, 0, 0, 7}
		_, _ = nc.Write(wire.AppendFrame([]byte(v10.Header), wire.TypeAMQP, 0, opened()))
		for range 20 {
			time.Sleep(25 * time.Second)
			if _, err := nc.Write(empty); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if _, err := nc.Write(empty); err == nil {
			t.Error("a silent client is still connected")
		}
	})
}

// Covers a problem reported in rabbitmq/rabbitmq-server#14389, apache/activemq-artemis ART-5687
func TestAForcedCloseGivesTheClientItsReason(t *testing.T) {
	s, _, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	if !s.CloseConnection(s.Connections()[0].Name, "enough") {
		t.Fatal("there is no connection")
	}
	if e := errorIn(t, expect[wire.Close](c).Error); e.Condition != "amqp:connection:forced" || !strings.Contains(e.Description, "enough") {
		t.Errorf("closed with %+v", e)
	}
	c.send(0, &wire.Close{})
	if n, err := c.r.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("behind the closes come %d octets, %v", n, err)
	}
}

// Covers a problem reported in rabbitmq/rabbitmq-server#17092
func TestMalformedFramesCloseTheConnection(t *testing.T) {
	for name, b := range map[string][]byte{
		"of 7 octets":                     {0, 0, 0, 7, 2, 0, 0, 0},
		"of 4 GiB":                        {255, 255, 255, 255, 2, 0, 0, 0},
		"whose data begins in its header": {0, 0, 0, 8, 1, 0, 0, 0},
		"whose data begins behind it":     {0, 0, 0, 8, 3, 0, 0, 0},
		"of type 9":                       {0, 0, 0, 9, 2, 9, 0, 0, 0x40},
		"of a login":                      wire.AppendFrame(nil, wire.TypeSASL, 0, &wire.Init{}),
		"on a channel that is too high":   wire.AppendFrame(nil, wire.TypeAMQP, 2000, &wire.Begin{}),
		"with a handle that is too high":  wire.AppendFrame(nil, wire.TypeAMQP, 0, &wire.Attach{Handle: 5000}),
	} {
		c := dialRaw10(t, opened())
		c.write(b)
		if e := errorIn(t, expect[wire.Close](c).Error); e.Condition != "amqp:connection:framing-error" {
			t.Errorf("a frame %s: %+v", name, e)
		}
	}
	for name, b := range map[string][]byte{
		"that ends within":              {0, 0, 0, 13, 2, 0, 0, 0, 0, 0x53, 0x13, 0xc0, 9},
		"without a field that it needs": {0, 0, 0, 12, 2, 0, 0, 0, 0, 0x53, 0x14, 0x45},
		"with a name that is not UTF-8": wire.AppendFrame(nil, wire.TypeAMQP, 0, &wire.Attach{Name: "\xff"}),
	} {
		c := dialRaw10(t, opened())
		c.write(b)
		if e := errorIn(t, expect[wire.Close](c).Error); e.Condition != "amqp:decode-error" {
			t.Errorf("a performative %s: %+v", name, e)
		}
	}
}

// Covers a problem reported in rabbitmq/rabbitmq-amqp1.0#47, rabbitmq/rabbitmq-server#2590,
// vcabbage/amqp#104
func TestLoginsAreAnsweredByAnOutcome(t *testing.T) {
	for name, x := range map[string]struct {
		init   *wire.Init
		result uint8
	}{
		"good":           {&wire.Init{Mechanism: "PLAIN", Response: []byte("\x00guest\x00guest")}, 0},
		"nobody":         {&wire.Init{Mechanism: "ANONYMOUS"}, 0},
		"wrong password": {&wire.Init{Mechanism: "PLAIN", Response: []byte("\x00guest\x00x")}, 1},
		"not offered":    {&wire.Init{Mechanism: "SCRAM-SHA-1"}, 1},
		"no password":    {&wire.Init{Mechanism: "PLAIN"}, 1},
		"no certificate": {&wire.Init{Mechanism: "EXTERNAL"}, 1},
		"a long token":   {&wire.Init{Mechanism: "PLAIN", Response: append([]byte("\x00\x00"), make([]byte, 20000)...)}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			nc, err := net.Dial("tcp", mustServe(t))
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close() //nolint:errcheck // the test is over
			_ = nc.SetDeadline(time.Now().Add(timeout))
			c := &raw10{t: t, nc: nc, r: bufio.NewReader(nc)}
			c.write(wire.AppendFrame([]byte(v10.HeaderSASL), wire.TypeSASL, 0, x.init))
			if got := c.octets(8); string(got) != v10.HeaderSASL {
				t.Fatalf("answer %q", got)
			}
			expect[wire.Mechanisms](c)
			if o := expect[wire.Outcome](c); o.Result != x.result {
				t.Errorf("outcome %d, want %d", o.Result, x.result)
			}
			if x.result == 0 {
				c.write(wire.AppendFrame([]byte(v10.Header), wire.TypeAMQP, 0, opened()))
				if got := c.octets(8); string(got) != v10.Header {
					t.Fatalf("answer %q", got)
				}
				expect[wire.Open](c)
			} else if n, err := c.r.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("behind a refusal come %d octets, %v", n, err)
			}
		})
	}
}
