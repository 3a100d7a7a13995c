package rehearsal

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/drill"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	clientTimeout = time.Minute // limits each check that acts as a client
	listedAtOnce  = 1024        // sessions per portion of a listing
)

// eachVhost calls visit for each vhost of the standby's test copy. The vhost's group applies no
// entries meanwhile.
func (r *rehearsal) eachVhost(visit func(*core.View, core.VhostInfo)) {
	set := r.node.Groups()
	for _, id := range set.Data() {
		set.View(id, func(m *core.View) {
			for _, v := range m.Vhosts() {
				visit(m, v)
			}
		})
	}
}

func (r *rehearsal) count() {
	r.outcome.Vhosts = []api.DrillVhost{}
	places := map[string]int{} // the fragments of a vhost share a row
	r.eachVhost(func(_ *core.View, v core.VhostInfo) {
		if _, listed := places[v.ID]; !listed {
			places[v.ID] = len(r.outcome.Vhosts)
			r.outcome.Vhosts = append(r.outcome.Vhosts, api.DrillVhost{Name: v.Name, Queues: v.Queues})
		}
		row := &r.outcome.Vhosts[places[v.ID]]
		row.Ready += v.Ready
		row.Unacknowledged += v.Unacknowledged
		row.Sessions += v.Named
	})
	slices.SortFunc(r.outcome.Vhosts, func(a, b api.DrillVhost) int { return cmp.Compare(a.Name, b.Name) })
}

// resume resumes the replicated session that expires last. Its user's password is not known, so it
// attaches directly to the broker, without a login.
func (r *rehearsal) resume(ctx context.Context) (string, error) {
	var best core.SessionInfo
	r.eachVhost(func(m *core.View, v core.VhostInfo) {
		for at := (core.Place{}); v.Named > 0 && !at.Ended(); {
			for _, s := range m.Sessions(v.Name, &at, listedAtOnce) {
				if s.Key != "" && s.ExpiresAt > best.ExpiresAt && resumable(s) {
					best = s
				}
			}
		}
	})
	if time.Until(time.UnixMilli(best.ExpiresAt)) < time.Second {
		return "", drill.Skipped("no client of the primary has a named session")
	}
	properties := message.Table{{Key: "x-session-expect", Value: "resume"}, {Key: "x-session-inflight", Value: "keep"}}
	id, name, scoped := strings.Cut(best.Key, "|")
	if properties = append(properties, message.Field{Key: "x-session-id", Value: id}); scoped {
		properties = append(properties, message.Field{
			Key:   "x-session-scope",
			Value: "connection-name",
		}, message.Field{Key: "connection_name", Value: name})
	}
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	attach := session.Attach{Vhost: best.Vhost, User: best.User, Connection: "drill", Properties: properties}
	if best.Owner != "" { // an external user, whose scopes are not known either
		attach.Lease = auth.NewLease(&auth.Identity{
			User:   best.User,
			Owner:  best.Owner,
			Grants: identity.ParseScopes([]string{"read:*/*"}, identity.ScopeOptions{}),
		})
	}
	s, err := r.node.Broker().Attach(ctx, attach, silent{})
	if err != nil {
		return "", fmt.Errorf("a session of user %q in vhost %q cannot be resumed: %w", best.User, best.Vhost, err)
	}
	defer s.Detach()
	if s.ID() != best.ID {
		return "", fmt.Errorf("a session of user %q in vhost %q was replaced instead of resumed", best.User, best.Vhost)
	}
	return fmt.Sprintf("a session of user %q in vhost %q was resumed; its unacknowledged deliveries: %d",
		best.User, best.Vhost, best.InFlight), nil
}

// resumable reports whether a client could name the session with x-session-id. The sessions of
// shovels and of AMQP 1.0 links have keys of their own.
func resumable(s core.SessionInfo) bool {
	id, name, scoped := strings.Cut(s.Key, "|")
	unprintable := func(c rune) bool { return c < ' ' || c > '~' }
	return s.User != "" && id != "" && len(id) <= 128 && (!scoped || name != "") && !strings.ContainsFunc(s.Key, unprintable)
}

// silent is an endpoint that ignores all events.
type silent struct{}

func (silent) Events([]session.Event) {}
func (silent) Closed(*session.Error)  {}
func (silent) Ending() bool           { return false }

// exchange publishes and consumes a message in each vhost, over AMQP, as a user that exists only in
// the standby's test copy.
func (r *rehearsal) exchange(ctx context.Context) (string, error) {
	user := "drill-" + rand.Text()
	password := rand.Text()
	accounts := r.node.Accounts()
	if err := accounts.PutUser(ctx, user, user, api.NewUser{Password: &password}); err != nil {
		return "", fmt.Errorf("add a user: %w", err)
	}
	var vhosts, full []string
	fragmented := map[string]bool{}
	r.eachVhost(func(_ *core.View, v core.VhostInfo) {
		if fragmented[v.Name] = v.Fragments != ""; v.Fragment > 0 {
			return
		}
		if (v.MaxQueues >= 0 && int64(v.Queues) >= v.MaxQueues) || (v.MaxConnections >= 0 && int64(v.Sessions) >= v.MaxConnections) {
			full = append(full, v.Name)
		} else {
			vhosts = append(vhosts, v.Name)
		}
	})
	for _, vhost := range vhosts {
		err := accounts.SetPermission(ctx, user, api.Permission{User: user, Vhost: vhost, Configure: ".*", Write: ".*", Read: ".*"})
		if err == nil {
			err = roundTrip(ctx, r.outcome.AMQP, amqp.Config{
				Vhost: vhost,
				SASL:  []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}},
			}, fragmented[vhost])
		}
		if err != nil {
			return "", fmt.Errorf("vhost %q: %w", vhost, err)
		}
	}
	detail := fmt.Sprintf("a message was confirmed, delivered and acknowledged in %d of %d vhosts", len(vhosts), len(vhosts)+len(full))
	if len(full) > 0 {
		detail += fmt.Sprintf("; %q are at their limit of queues or connections", full)
	}
	if len(vhosts) == 0 {
		return "", drill.Skipped(detail)
	}
	return detail, nil
}

func roundTrip(ctx context.Context, address string, c amqp.Config, fragmented bool) error {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	conn, err := amqp.DialConfig("amqp://"+address, c)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.CloseDeadline(time.Now()) })()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	name := ""
	if fragmented { // a fragmented vhost has no exclusive queues, so use a named one
		name = "drill-" + rand.Text()
	}
	q, err := ch.QueueDeclare(name, false, !fragmented, !fragmented, false, amqp.Table{"x-queue-type": "classic"})
	if err != nil {
		return err
	}
	deliveries, err := ch.Consume(q.Name, "", false, false, false, false, nil)
	if err = errors.Join(err, ch.Confirm(false)); err != nil {
		return err
	}
	body := rand.Text()
	confirm, err := ch.PublishWithDeferredConfirm("", q.Name, false, false, amqp.Publishing{
		Body:         []byte(body),
		DeliveryMode: amqp.Persistent,
	})
	if err != nil {
		return err
	}
	if !confirm.Wait() {
		return errors.New("the message was not confirmed")
	}
	d := <-deliveries // closed with the connection
	if string(d.Body) != body {
		return errors.New("the message was not delivered")
	}
	return errors.Join(d.Ack(false), ch.Close())
}
