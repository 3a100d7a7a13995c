package guards

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func shovel(t *testing.T, n *harness.Node, vhost, fields string) error {
	return n.Put(bounded(t), "/api/parameters/shovel/"+vhost+"/s", `{"value":{`+fields+`}}`)
}

// remote returns a URI without a vhost, with which a shovel logs in at a node as another broker
// would.
func remote(t *testing.T, n *harness.Node, vhosts ...string) string {
	check(t, n.Put(bounded(t), "/api/users/mover", `{"password":"moves","tags":""}`))
	for _, vhost := range append(vhosts, "%2F") {
		check(t, n.Put(bounded(t), "/api/permissions/"+vhost+"/mover", `{"configure":".*","write":".*","read":".*"}`))
	}
	return "amqp://mover:moves@" + n.AMQP
}

func TestAShovelsURISelectsTheSameVhostAsInRabbitMQ(t *testing.T) {
	t.Parallel()
	vhosts := []string{"/", "prod"}
	for name, c := range map[string]struct{ destination, want string }{
		"no vhost": {`"dest-uri":"%s","dest-queue":"in"`, "/"},
		"hostname": {`"dest-protocol":"amqp10","dest-uri":"%s?hostname=vhost:prod","dest-address":"/queues/in"`, "prod"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := start(t)
			check(t, harness.MakeVhost("http://"+n.Admin, "prod"))
			root, prod := channel(t, n, "/", "in"), channel(t, n, "prod", "in", "out")
			check(t, shovel(t, n, "prod", `"src-uri":"amqp:///prod","src-queue":"out",`+fmt.Sprintf(c.destination, remote(t, n, "prod"))))
			send(t, prod, "out", "m")
			if _, from := receive(t, "in", root, prod); vhosts[from] != c.want {
				t.Errorf("the message went to the vhost %s, want %s", vhosts[from], c.want)
			}
		})
	}
}

func TestAnUnknownOptionOfAURIIsRefused(t *testing.T) {
	t.Parallel()
	n := start(t)
	if shovel(t, n, "%2F", `"src-uri":"amqp://","src-queue":"a","dest-queue":"b","dest-uri":"`+remote(t, n)+`?hartbeat=2"`) == nil {
		t.Error("the option is accepted, and ignored")
	}
}

func TestAShovelConvertsAsTheBrokerDoes(t *testing.T) {
	t.Parallel()
	n := start(t)
	ch := channel(t, n, "/", "direct", "a", "b")
	check(t, shovel(t, n, "%2F",
		`"src-protocol":"amqp10","src-uri":"`+remote(t, n)+`","src-address":"/queues/a","dest-uri":"amqp://","dest-queue":"b"`))
	replyTo, s := "/queues/replies", session10(t, n)
	for _, queue := range []string{"direct", "a"} {
		send10(t, s, queue, &amqp10.Message{
			Annotations: amqp10.Annotations{"x-tenant": "t"}, Data: [][]byte{{1}},
			Properties: &amqp10.MessageProperties{MessageID: amqp10.UUID{1}, CorrelationID: []byte("abc"), ReplyTo: &replyTo},
		})
	}
	fields := func(d amqp.Delivery, _ int) []any {
		return []any{d.MessageId, d.CorrelationId, d.ReplyTo, d.Headers["x-tenant"]}
	}
	if direct, moved := fields(receive(t, "direct", ch)), fields(receive(t, "b", ch)); !reflect.DeepEqual(direct, moved) {
		t.Errorf("read directly: %q\nthrough the shovel: %q", direct, moved)
	}
}

// A message that the standby does not have is unconfirmed, so its publisher sends it again after
// the failover. The shovel must not have moved the first copy.
func TestWithSyncAShovelDuplicatesNothingOverAFailover(t *testing.T) {
	t.Parallel()
	p := harness.StartPair(t, harness.PairOptions{Args: oneGroup})
	destination := start(t)
	primary, standby := p.Source.Node(1), p.Standby.Node(1)
	ch, far := channel(t, primary, "/", "out"), channel(t, destination, "/", "in")
	check(t, primary.Put(bounded(t), "/api/policies/%2F/sync",
		`{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync","link-on-loss":"block"}}`))
	harness.Eventually(t, func(ctx context.Context) error {
		if metrics, err := primary.Metrics(ctx); metrics[`understudy_link_confirm_mode{group="1",mode="up"}`] != 1 {
			return errors.Join(errors.New("the primary does not wait for the standby yet"), err)
		}
		return nil
	})
	check(t, shovel(t, primary, "%2F", `"src-uri":"amqp://","src-queue":"out","dest-queue":"in","dest-uri":"`+remote(t, destination)+`"`))
	send(t, ch, "out", "first")
	receive(t, "in", far)
	check(t, p.WaitCaughtUp(harness.Timeout))

	p.CutLinks()
	check(t, ch.Publish("", "out", false, false, amqp.Publishing{Body: []byte("once")}))
	_ = harness.Await(time.Second, func(ctx context.Context) error { // give a faulty shovel time to move the message
		if q, err := destination.Queue(ctx, "in"); err != nil || q.Messages == 0 {
			return errors.New("nothing has arrived")
		}
		return nil
	})
	p.Source.KillAll()
	_, err := standby.Promote(bounded(t), "promote")
	check(t, err)
	ch = channel(t, standby, "/")
	send(t, ch, "out", "once")
	send(t, ch, "out", "last")
	var got []string
	for len(got) == 0 || got[len(got)-1] != "last" {
		d, _ := receive(t, "in", far)
		got = append(got, string(d.Body))
	}
	if fmt.Sprint(got) != "[once last]" {
		t.Errorf("the destination has %v", got)
	}
}
