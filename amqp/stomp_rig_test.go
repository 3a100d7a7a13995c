package amqp_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/stomp"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

// stompRig serves STOMP from an in-memory state machine, in simulated time.
type stompRig struct {
	*testing.T
	*memory
	opts    endpoint.Options
	clients []*stompClient
}

// withSTOMP runs a test, and checks that the broker has not panicked and has detached every
// session.
func withSTOMP(t *testing.T, test func(*stompRig)) {
	log := panics.Recording(slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError})))
	replay.Test(t, func(t *testing.T) {
		r := &stompRig{T: t, memory: newMemory(t)}
		r.opts = endpoint.Options{Attach: endpoint.Sessions(r.broker), Logger: log}
		r.opts.Authenticate = func(user, password string, _ net.Addr) (string, error) {
			if password != user {
				return "", errors.New("wrong password")
			}
			return user, nil
		}
		r.opts.EnsureDefaults()
		defer r.close()
		test(r)
	})
	if recovered := panics.Recorded(log); len(recovered) > 0 {
		t.Errorf("the broker panicked: %+v", recovered)
	}
}

func (r *stompRig) close() {
	for _, c := range r.clients {
		c.drop()
	}
	time.Sleep(time.Minute)
	synctest.Wait()
	if slices.ContainsFunc(coretest.Sessions(&r.machine.View, "/"), func(x core.SessionInfo) bool { return x.Node != 0 }) {
		r.Error("a session is still attached")
	}
}

// tick lets the state machine finish the work that it has deferred.
func (r *stompRig) tick() {
	for range 100 {
		time.Sleep(10 * time.Millisecond)
		r.control(r, &entry.Tick{})
	}
}

// holds checks the queues, each given as "NAME READY UNACKNOWLEDGED".
func (r *stompRig) holds(want ...string) {
	r.Helper()
	time.Sleep(10 * time.Millisecond) // a busy connection pauses between reads
	var got []string
	r.View(func(m *core.View) {
		for _, q := range coretest.Queues(m, "/") {
			got = append(got, fmt.Sprint(q.Name, " ", q.Ready, " ", q.Unacknowledged))
		}
	})
	slices.Sort(got)
	if !slices.Equal(got, want) {
		r.Fatalf("the queues are %q, want %q", got, want)
	}
}

type stompClient struct {
	*stomptest.Client
	t *testing.T
}

func (r *stompRig) dial() *stompClient {
	near, far := net.Pipe()
	_ = near.SetDeadline(time.Now().Add(time.Hour))
	go endpoint.NewConn(far, time.Now(), &r.opts, stomp.New).Serve(func() {})
	c := &stompClient{stomptest.On(near), r.T}
	r.clients = append(r.clients, c)
	return c
}

func (r *stompRig) connect(headers ...string) *stompClient {
	r.Helper()
	c := r.dial()
	if _, err := c.Connect(headers...); err != nil {
		r.Fatal(err)
	}
	return c
}

func (c *stompClient) drop() {
	_ = c.Close()
	synctest.Wait()
}

// do sends each frame and waits for its receipt.
func (c *stompClient) do(frames ...stomptest.Frame) {
	c.t.Helper()
	for _, f := range frames {
		if err := c.Do(f); err != nil {
			c.t.Fatalf("%v: %v", f, err)
		}
	}
}

// post writes frames in the background, because a pipe has no buffer.
func (c *stompClient) post(frames ...stomptest.Frame) { c.raw(string(stomptest.Encode(frames...))) }

func (c *stompClient) raw(text string) {
	go func() { _, _ = io.WriteString(c, text) }()
	synctest.Wait()
}

func (c *stompClient) gets(body string) map[string]string {
	c.t.Helper()
	m, err := c.Message()
	if err != nil || m.Body != body {
		c.t.Fatalf("got %v (%v), want the body %.100q", m, err, body)
	}
	return m.Headers
}

// replies checks that the next replies contain the texts. The end of the connection is "EOF".
func (c *stompClient) replies(texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		if got := fmt.Sprint(c.Reply()); !strings.Contains(got, text) {
			c.t.Fatalf("got %s, want %q", got, text)
		}
	}
}

var (
	stompFrame = stomptest.New
	stompSend  = stomptest.Send
)

func stompSubscribe(id, destination string, headers ...string) stomptest.Frame {
	return stompFrame("SUBSCRIBE", append(headers, "id:"+id, "destination:"+destination)...)
}

// FuzzConnectionSTOMP sends any bytes to a connection that has a delivery and an open transaction.
// "$" stands for the id of that delivery.
func FuzzConnectionSTOMP(f *testing.F) {
	f.Add(stomptest.Encode(
		stompSubscribe("1", "/topic/#", "durable:true", "x-max-length:1", "prefetch-count:1", "x-priority:1"),
		stompSend("/exchange/amq.topic/k", "a\x00", "reply-to:/temp-queue/t", "transaction:t", "priority:1", "receipt:1"),
		stompFrame("NACK", "id:$", "transaction:t"),
	), stomptest.Encode(
		stompFrame("UNSUBSCRIBE", "id:s"), stompFrame("COMMIT", "transaction:t"), stompFrame("DISCONNECT", "receipt:2"),
	))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		if bytes.Contains(slices.Concat(first, second), []byte("stream")) {
			return // the in-memory state machine has no files to read a stream from
		}
		withSTOMP(t, func(r *stompRig) {
			c := r.connect()
			c.do(stompSubscribe("s", "q", "ack:client"), stompSend("q", ""), stompFrame("BEGIN", "transaction:t"))
			id := c.gets("")["ack"]
			go func() { _, _ = io.Copy(io.Discard, c) }()
			for _, b := range [][]byte{first, second} {
				_, _ = c.Write(bytes.ReplaceAll(b, []byte("$"), []byte(id))) // the broker may have closed the connection
				synctest.Wait()
			}
		})
	})
}
