package amqp_test

import (
	"bytes"
	"context"
	"testing"
	"time"

	client "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

//lint:file-ignore SA1019 This file tests the deprecated names.

func TestDeprecatedSessionMethodsForward(t *testing.T) {
	var flow session.Flow
	if flow.Hold(1<<30) || flow.KeepBack(0) || !flow.Hold(-1<<30) {
		t.Error("Hold and KeepBack do not count the same bytes")
	}
	users := auth.NewRegistry()
	users.Update(7, nil, nil, nil)
	if users.Generation() != 7 {
		t.Errorf("generation %d, want 7", users.Generation())
	}
}

// ownSession is a session with only the methods that release 0.1.0 required of one.
type ownSession struct{ v091.Session }

func TestAServerWithTheDeprecatedOptionsPassesAMessage(t *testing.T) {
	for name, wrap := range map[string]func(v091.Session) v091.Session{
		"the broker's session": func(s v091.Session) v091.Session { return s },
		"a program's session":  func(s v091.Session) v091.Session { return ownSession{s} },
	} {
		t.Run(name, func(t *testing.T) {
			attach := amqp.Sessions(newMemory(t).broker)
			server, _, address := serve(t, func(o *amqp.Options) {
				*o = amqp.Options{V091: v091.Options{
					Authenticate: o.Endpoint.Authenticate, ChannelMax: 9, FrameMax: 65536, Heartbeat: 7 * time.Second,
					Attach: func(ctx context.Context, a session.Attach, e session.Endpoint) (v091.Session, error) {
						s, err := attach(ctx, a, e)
						return wrap(s), err
					},
				}}
			})
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			conn, err := client.Dial("amqp://guest:guest@" + address)
			check(err)
			defer conn.Close()
			ch, err := conn.Channel()
			check(err)
			_, err = ch.QueueDeclare("q", true, false, false, false, nil)
			check(err)
			body := bytes.Repeat([]byte("in its pieces"), 250_000)
			check(ch.Publish("", "q", false, false, client.Publishing{Body: body}))
			if d, _, err := ch.Get("q", true); err != nil || !bytes.Equal(d.Body, body) {
				t.Errorf("got %d of %d bytes: %v", len(d.Body), len(body), err)
			}
			agreed := func(x v091.Info) bool {
				return x.ChannelMax == 9 && x.FrameMax == 65536 && x.Heartbeat == 7*time.Second
			}
			if info := server.Connections()[0]; !agreed(info) {
				t.Errorf("the connection has %+v, not the proposed values", info)
			}
		})
	}
}
