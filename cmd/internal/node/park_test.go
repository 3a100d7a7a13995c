package node

import (
	"context"
	"errors"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// parking starts a primary, and a standby that keeps connecting clients waiting instead of refusing
// them.
func parking(t *testing.T) (standby *Node) {
	t.Helper()
	from, to := pair(t)
	to.StandbyClients = config.ClientsPark
	source, standby := start(t, from), start(t, to)
	ready(t, source, standby)
	follows(t, source, standby)
	return standby
}

// dialed is the result of a connection attempt.
type dialed struct {
	conn *amqp.Connection
	err  error
}

// dialInBackground connects to a node in a goroutine, and returns a channel for the result.
func dialInBackground(n *Node) <-chan dialed {
	answer := make(chan dialed, 1)
	go func() {
		c, err := dialAs(n, "guest", "guest")
		answer <- dialed{c, err}
	}()
	return answer
}

// requestAdmission asks a node to admit a client, in a goroutine, and returns a channel for the
// result.
func requestAdmission(ctx context.Context, n *Node) (answer chan error) {
	answer = make(chan error, 1)
	go func() { answer <- n.site.Admit(ctx) }()
	return answer
}

// wantRefused checks that a standby's usual refusal of clients arrives soon.
func wantRefused(t *testing.T, answer chan error) {
	t.Helper()
	eventually(t, "there is an answer", func() bool { return len(answer) > 0 })
	var refusal *session.Error
	if err := <-answer; !errors.As(err, &refusal) || refusal.Code != core.CodeConnectionForced || refusal.Text != standbyReason {
		t.Errorf("%v", err)
	}
}

func TestAParkedClientIsServedOnceTheStandbyIsPromoted(t *testing.T) {
	simulate(t, func(t *testing.T) {
		standby := parking(t)
		answer := dialInBackground(standby)
		eventually(t, "the client waits", func() bool { return standby.site.Parked() == 1 })
		if _, err := standby.site.ForcePromote(t.Context()); err != nil {
			t.Fatal(err)
		}
		got := <-answer
		if got.err != nil {
			t.Fatal(got.err)
		}
		defer got.conn.Close()
		send(t, got.conn, "work", "after")
		if n := standby.site.Parked(); n != 0 {
			t.Errorf("%d clients wait still", n)
		}
	})
}

func TestParkedClientsAreBoundedAndFurtherOnesAreRefusedAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		standby := parking(t)
		for range parkedMax - 1 {
			requestAdmission(t.Context(), standby)
		}
		ctx, leave := context.WithCancel(t.Context())
		last := requestAdmission(ctx, standby)
		eventually(t, "the limit is reached", func() bool { return standby.site.Parked() == parkedMax })
		wantRefused(t, requestAdmission(context.Background(), standby))
		leave()
		wantRefused(t, last)
		answer := dialInBackground(standby)
		eventually(t, "the client waits", func() bool { return standby.site.Parked() == parkedMax })
		if _, err := standby.site.ForcePromote(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := <-answer; got.err != nil {
			t.Error(got.err)
		} else {
			_ = got.conn.Close()
		}
	})
}

// A client that has waited at a standby until its handshake times out gets the standby's usual
// refusal.
func TestAParkedClientThatTimesOutGetsTheStandbysRefusal(t *testing.T) {
	simulate(t, func(t *testing.T) {
		standby := parking(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		answer := requestAdmission(ctx, standby)
		eventually(t, "the client waits", func() bool { return standby.site.Parked() == 1 })
		cancel()
		wantRefused(t, answer)
	})
}

func TestAStandbyThatIsStoppedLetsItsParkedClientsGo(t *testing.T) {
	simulate(t, func(t *testing.T) {
		standby := parking(t)
		answer := requestAdmission(context.Background(), standby)
		eventually(t, "the client waits", func() bool { return standby.site.Parked() == 1 })
		stop(t, standby)
		wantRefused(t, answer)
	})
}

// takenOver starts a node that was promoted and serves.
func takenOver(t *testing.T) *Node {
	t.Helper()
	n := parking(t)
	if _, err := n.site.ForcePromote(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it has served", n.served.Load)
	return n
}

// A client that connects between a promotion and the node's registration waits until the node is
// registered in every group. Users cannot change in that interval, so its login can be checked.
func TestAClientThatComesInTheMidstOfAPromotionWaitsForItsEnd(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := takenOver(t)
		for _, g := range n.groups.All() {
			n.groups.SetRegistered(g, false)
		}
		n.served.Store(false)
		go n.ServeAsPromoted(t.Context())
		answer := dialInBackground(n)
		eventually(t, "its login is judged", func() bool { return n.logins.Attempts()[0].Succeeded > 0 })
		for i, g := range n.groups.All() {
			if n.served.Load() || len(answer) > 0 {
				t.Errorf("it serves with %d of %d groups", i, len(n.groups.All()))
			}
			n.groups.SetRegistered(g, true)
		}
		if got := <-answer; got.err != nil {
			t.Error(got.err)
		} else {
			_ = got.conn.Close()
		}
	})
}

// Once a promoted node has served, the loss of a group's leader must not make clients wait as
// during the promotion. They are refused at once, or served if their vhost is in another group.
func TestANodeThatHasServedSinceItsPromotionIsAsAnyOther(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := takenOver(t)
		observer := n.observer()
		observer.Unregistered(1, "no leader")
		if n.Ready() == nil {
			t.Fatal("it is ready without a group")
		}
		now, cancel := context.WithCancel(t.Context())
		cancel()
		if err := n.site.Admit(now); err != nil {
			t.Errorf("a client is not let in: %v", err)
		}
		observer.Unregistered(groups.System, "no leader")
		got := <-dialInBackground(n)
		wantReply(t, "open", got.err, 320, "CONNECTION_FORCED - no quorum: this node cannot reach a leader of the cluster")
	})
}
