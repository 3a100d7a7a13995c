package node

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// connectProtected returns a socket to a new sidecar of a node.
func connectProtected(t *testing.T, n *Node) net.Conn {
	t.Helper()
	s, err := sidecar.New(sidecar.Options{
		URLs:        []string{nodetest.Address(n, protocolAMQP)},
		DialContext: nodetest.Host().DialContext,
		Logger:      nodetest.Logger(t, "sidecar"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = s.Shutdown(ctx)
	})
	l, err := nodetest.Host().Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Serve(l) }()
	socket, err := nodetest.Connect("tcp", l.Addr().String())
	wantSuccess(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	return socket
}

// dialProtected connects to a node through a new sidecar.
func dialProtected(t *testing.T, n *Node) *amqp.Connection {
	t.Helper()
	dial := func(_, _ string) (net.Conn, error) { return connectProtected(t, n), nil }
	c, err := amqp.DialConfig("amqp://guest:guest@sidecar", amqp.Config{Dial: dial})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestListingsAndThePlanShowWhoIsProtected(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		primary, standby := start(t, from), start(t, to)
		ready(t, primary, standby)
		protected, plain := dialProtected(t, primary), dial(t, primary)
		const messages = 30
		for range messages {
			send(t, protected, "work", "job")
			take(t, plain, "work")
			time.Sleep(time.Second)
		}
		rows := primary.management.Connections(t.Context())
		at := slices.IndexFunc(rows, func(x api.Connection) bool { return x.ExactResume })
		if len(rows) != 2 || at < 0 || rows[1-at].ExactResume {
			t.Fatalf("connections %+v", rows)
		}
		aboutOne := func(r api.Rate) bool { return r.Rate > 0.6 && r.Rate < 1.3 }
		if s := rows[at].MessageStats; s.Published != messages || s.Delivered != 0 || !aboutOne(s.PublishRate) {
			t.Errorf("the publisher has %+v", s)
		}
		if s := rows[1-at].MessageStats; s.Published != 0 || s.Delivered != messages || !aboutOne(s.DeliverRate) {
			t.Errorf("the consumer has %+v", s)
		}
		if list := primary.management.Sessions("/"); len(list) != 1 || !list[0].Exact || list[0].Connection != rows[at].Name {
			t.Errorf("sessions %+v", list)
		}
		follows(t, primary, standby)
		if _, plan := nodetest.Ask(t, standby, "/api/link/plan"); !strings.Contains(plan, `"connections":{"exact":1,"noticing":1}`) {
			t.Errorf("the plan is %s", plan)
		}
	})
}

// rabbitmqctl and the web UI close connections with these requests too.
func TestEveryCloseByAnOperatorReachesTheApplicationBehindASidecar(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := serving(t, settings(t, 1))
		for _, c := range []struct{ path, reason string }{
			{"/api/connections/NAME", "Closed via management plugin"},
			{"/api/connections/username/guest", "Closed via management plugin"},
			{"/api/connections/username/guest?owner=", "Closed via management plugin"},
			{"/api/sessions/%2F/ID", "session closed by"},
			{"/api/vhosts/%2F", "vhost"},
		} {
			conn := dialProtected(t, n)
			closed := conn.NotifyClose(make(chan *amqp.Error, 1))
			send(t, conn, "work", "job")
			s := n.management.Sessions("/")[0]
			typed := strings.Replace(s.ID, "\u00a0", " ", 1)
			path := strings.NewReplacer("NAME", url.PathEscape(s.Connection), "ID", url.PathEscape(typed)).Replace(c.path)
			nodetest.Call(t, n, "DELETE", path, "", 204)
			nodetest.WantClosed(t, closed, c.reason)
			eventually(t, "the session has ended", func() bool { return len(n.management.Sessions("/")) == 0 })
		}
	})
}

func TestASwitchoverDoesNotWaitForAJobBehindASidecar(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		primary, standby := start(t, from), start(t, to)
		ready(t, primary, standby)
		awaitSiteHosts(t, primary, protocolAMQP, primary, standby)
		conn := dialProtected(t, primary)
		send(t, conn, "work", "job")
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		jobs, err := ch.Consume("work", "", false, false, false, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		job := <-jobs
		if s := primary.management.Connections(t.Context())[0].MessageStats; s.Delivered != 1 {
			t.Errorf("the consumer has %+v", s)
		}
		follows(t, primary, standby)
		began := time.Now()
		_, err = standby.site.Switchover(t.Context(), api.Switchover{DrainSeconds: 30})
		if err != nil || time.Since(began) > 5*time.Second {
			t.Fatalf("the switchover took %v: %v", time.Since(began), err)
		}
		if err := errors.Join(job.Ack(false), ch.Close()); err != nil {
			t.Error(err)
		}
	})
}
