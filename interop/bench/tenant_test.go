package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	noisyVhost = "noisy"
	tenantGoal = 250 * time.Millisecond // p99 of the quiet tenant's confirms
)

// noisy is a tenant that sends legal but costly input to one node. The broker may refuse any of it.
type noisy struct {
	ctx  context.Context
	node *harness.Node
	conn *amqp091.Connection
	ch   *amqp091.Channel
}

// costlyInputs are legal requests that are expensive for the broker. Each returns the broker's
// refusal, if there is one.
var costlyInputs = []struct {
	name string
	send func(x *noisy) error
}{
	{"array of described values", func(x *noisy) error {
		return x.roundTrip10(&amqp10.Message{Annotations: amqp10.Annotations{"x-opt-list": arrayStandIn}, Data: [][]byte{{1}}})
	}},
	{"selector times keys", func(x *noisy) error {
		x.bound("sum", "topic", 1, nil, amqp091.Table{"x-selector": strings.Repeat("a+", 2039) + "a=1"})
		return x.publish("sum", 20, amqp091.Table{"a": make([]byte, 100_000), "CC": keys(1000, "k")})
	}},
	{"pipelined LIKE", func(x *noisy) error {
		x.bound("like", "topic", 10, nil, amqp091.Table{"x-selector": "s LIKE '%" + strings.Repeat("x", 100) + "y'"})
		return x.publish("like", 200, amqp091.Table{"s": strings.Repeat("x", 1000), "CC": keys(1000, "k")})
	}},
	{"line end in a name", func(x *noisy) error {
		x.bound("plain", "topic", 1, nil, nil)
		return x.ch.QueueBind("plain-0", "#\t", "amq.topic\n", false, nil)
	}},
	{"policy pattern", func(x *noisy) error {
		return x.policy("huge", strings.Repeat("(?:.?){1000}", 85)+"!")
	}},
	{"open transaction", func(x *noisy) error {
		x.bound("wide", "fanout", 1000, nil, nil)
		return x.transaction("wide", 20_000, nil)
	}},
	{"open transaction with keys", func(x *noisy) error {
		x.bound("kept", "fanout", 1, amqp091.Table{"x-dead-letter-exchange": ""}, nil)
		return x.transaction("kept", 300, amqp091.Table{"CC": keys(1000, strings.Repeat("k", 115))})
	}},
	{"policies times queues", func(x *noisy) (err error) {
		for i := 0; i < 200 && err == nil; i++ {
			err = x.policy(fmt.Sprint("p", i), fmt.Sprintf("^wide-%d$|%d!", i, time.Now().Unix()))
		}
		return err
	}},
	{"ring of dead letters", func(x *noisy) error {
		x.bound("ring", "fanout", 300, amqp091.Table{"x-max-length": int32(0), "x-dead-letter-exchange": "ring"}, nil)
		return x.publish("ring", 10, nil)
	}},
	{"initial offset", func(x *noisy) error {
		_, err := x.ch.QueueDeclare("last", true, false, false, false, amqp091.Table{
			"x-queue-type":            "stream",
			"x-stream-initial-offset": int64(1<<63 - 1),
		})
		return err
	}},
	{"many links", func(x *noisy) error {
		return x.attach(4000)
	}},
	{"borrowed authority", func(x *noisy) error {
		return errors.Join(
			x.parameter("shovel",
				`{"src-uri":"amqp://`+x.node.AMQP+`/%2F","src-queue":"quiet","dest-uri":"amqp:///noisy","dest-queue":"taken"}`),
			x.parameter("federation-upstream", `{"uri":"amqp:///%2F","queue":"quiet"}`),
			x.parameter("federation-upstream-set", `[{"upstream":"p","queue":"quiet"}]`))
	}},
	{"secrets and control characters", func(x *noisy) error {
		x.bound("left\u202eright", "fanout", 1, nil, nil)
		return errors.Join(
			x.asPolicymaker(http.MethodGet, "/api/auth/hash_password/secret", ""),
			x.parameter("federation-upstream", `{"uri":"amqps://`+x.node.AMQP+`?password=secret"}`),
			x.parameter("federation-upstream", `{"uri":"amqps://`+x.node.AMQP+`?cacertfile=`+x.node.Data+`/missing"}`))
	}},
	{"many annotations", func(x *noisy) error {
		m := &amqp10.Message{Annotations: amqp10.Annotations{}, Data: [][]byte{{1}}}
		for i := range 20_000 {
			m.Annotations[fmt.Sprint("x-last-death-", i)] = true
		}
		return x.roundTrip10(m)
	}},
	{"large properties", func(x *noisy) error {
		return x.roundTrip10(&amqp10.Message{ApplicationProperties: map[string]any{"p": strings.Repeat("x", 200_000)}, Data: [][]byte{{1}}})
	}},
	{"long name", func(x *noisy) error {
		return x.session10(func(s *amqp10.Session) error {
			_, err := s.NewReceiver(x.ctx, "/queues/\x1b"+strings.Repeat("n", 60_000), nil)
			return err
		})
	}},
	{"many definitions", func(x *noisy) error {
		const one = `{"name":"d","type":"direct","durable":true}`
		_, err := x.node.Do(x.ctx, http.MethodPost, "/api/definitions/"+noisyVhost,
			strings.NewReader(`{"exchanges":[`+strings.Repeat(one+",\n", 20_000)+one+`]}`))
		return err
	}},
}

func keys(n int, prefix string) (list []any) {
	for i := range n {
		list = append(list, fmt.Sprint(prefix, i))
	}
	return list
}

// bound declares an exchange with the given number of queues. A refusal shows in the channel's next
// call.
func (x *noisy) bound(exchange, kind string, queues int, declared, bound amqp091.Table) {
	_ = x.ch.ExchangeDeclare(exchange, kind, true, false, false, true, nil)
	for i := range queues {
		name := fmt.Sprint(exchange, "-", i)
		_, _ = x.ch.QueueDeclare(name, true, false, false, true, declared)
		_ = x.ch.QueueBind(name, "#", exchange, true, bound)
	}
}

// publish pipelines messages, and waits until they are applied.
func (x *noisy) publish(exchange string, count int, headers amqp091.Table) (err error) {
	for i := 0; i < count && err == nil; i++ {
		err = x.ch.Publish(exchange, "k", false, false, amqp091.Publishing{Headers: headers})
	}
	return errors.Join(err, x.ch.Qos(1, 0, false))
}

func (x *noisy) transaction(exchange string, count int, headers amqp091.Table) error {
	return errors.Join(x.ch.Tx(), x.publish(exchange, count, headers))
}

func (x *noisy) policy(name, pattern string) error {
	body, _ := json.Marshal(map[string]any{"pattern": pattern, "apply-to": "queues", "definition": map[string]int{"message-ttl": 60_000}})
	return x.node.Put(x.ctx, "/api/policies/"+noisyVhost+"/"+name, string(body))
}

// asPolicymaker sends a request as a policymaker who has permissions only in the vhost that sends
// the expensive requests.
func (x *noisy) asPolicymaker(method, path, body string) error {
	err := errors.Join(
		x.node.Put(x.ctx, "/api/users/maker", `{"password":"maker","tags":"policymaker"}`),
		x.node.Put(x.ctx, "/api/permissions/"+noisyVhost+"/maker", `{"configure":".*","write":".*","read":".*"}`))
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(x.ctx, method, "http://maker:maker@"+x.node.Admin+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	if _ = answer.Body.Close(); answer.StatusCode >= http.StatusBadRequest {
		return errors.New(answer.Status)
	}
	return nil
}

func (x *noisy) parameter(component, value string) error {
	return x.asPolicymaker(http.MethodPut, "/api/parameters/"+component+"/"+noisyVhost+"/p", `{"value":`+value+`}`)
}

// attach holds the given number of links at once, 1,000 per connection: a session has 1,024
// handles.
func (x *noisy) attach(links int) error {
	if links <= 0 {
		return nil
	}
	return x.session10(func(s *amqp10.Session) error {
		for range min(links, 1000) {
			if _, err := s.NewSender(x.ctx, "/queues/plain-0", nil); err != nil {
				return err
			}
		}
		return x.attach(links - 1000)
	})
}

// go-amqp cannot encode an array of described values. So it sends a string of the same length, and
// a wrapper of the socket substitutes the array.
const (
	arrayStandIn   = "an array goes here.."
	describedArray = "\xe0\x14\x02\x00\xa3\x07my:type\x71\x00\x00\x00\x01\x00\x00\x00\x02"
)

type arrayConn struct{ net.Conn }

func (c arrayConn) Write(b []byte) (int, error) {
	return c.Conn.Write(bytes.Replace(b, []byte("\xa1\x14"+arrayStandIn), []byte(describedArray), 1))
}

func (x *noisy) session10(work func(*amqp10.Session) error) error {
	socket, err := net.Dial("tcp", x.node.AMQP)
	if err != nil {
		return err
	}
	defer socket.Close()
	conn, err := amqp10.NewConn(x.ctx, arrayConn{socket}, &amqp10.ConnOptions{
		HostName: "vhost:" + noisyVhost,
		SASLType: amqp10.SASLTypePlain("guest", "guest"),
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	s, err := conn.NewSession(x.ctx, nil)
	if err != nil {
		return err
	}
	return work(s)
}

// roundTrip10 sends a message over AMQP 1.0 and receives it again.
func (x *noisy) roundTrip10(m *amqp10.Message) error {
	if _, err := x.ch.QueueDeclare("echo", true, false, false, false, nil); err != nil {
		return err
	}
	return x.session10(func(s *amqp10.Session) error {
		out, err := s.NewSender(x.ctx, "/queues/echo", nil)
		if err == nil {
			err = out.Send(x.ctx, m, nil)
		}
		if err != nil {
			return err
		}
		in, err := s.NewReceiver(x.ctx, "/queues/echo", &amqp10.ReceiverOptions{
			RequestedSenderSettleMode: amqp10.SenderSettleModeSettled.Ptr(),
		})
		if err == nil {
			_, err = in.Receive(x.ctx, nil)
		}
		return err
	})
}

// run sends the expensive requests in turn, from the first one given, until ctx ends. It notes each
// one's last answer.
func (x *noisy) run(first int, answers *sync.Map) (err error) {
	for i := first; x.ctx.Err() == nil; i++ {
		if x.conn, err = amqp091.Dial(x.node.URL() + noisyVhost); err != nil {
			return err
		}
		stop := context.AfterFunc(x.ctx, func() { _ = x.conn.CloseDeadline(time.Now()) })
		input := costlyInputs[i%len(costlyInputs)]
		if x.ch, err = x.conn.Channel(); err == nil {
			err = input.send(x)
		}
		if !stop() {
			break
		}
		answers.Store(input.name, err)
		_ = x.conn.Close()
	}
	return nil
}

// confirmTimes publishes a message every 10 ms until ctx ends. Each time runs from when the message
// was due.
func confirmTimes(ctx context.Context, node *harness.Node) (times []time.Duration, err error) {
	conn, err := amqp091.Dial(node.URL())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	_, err = ch.QueueDeclare("quiet", true, false, false, false, amqp091.Table{"x-max-length": int32(100)})
	if err = errors.Join(err, ch.Confirm(false)); err != nil {
		return nil, err
	}
	var waiting sync.WaitGroup
	var mu sync.Mutex
	defer waiting.Wait()
	for due := time.Now(); ctx.Err() == nil; due = due.Add(10 * time.Millisecond) {
		time.Sleep(time.Until(due))
		confirm, err := ch.PublishWithDeferredConfirm("", "quiet", false, false, amqp091.Publishing{Body: make([]byte, 256)})
		if err != nil {
			return nil, err
		}
		waiting.Go(func() {
			confirmed := confirm.Wait()
			mu.Lock()
			defer mu.Unlock()
			if times = append(times, time.Since(due)); !confirmed {
				times[len(times)-1] = time.Hour
			}
		})
	}
	waiting.Wait()
	return times, nil
}

// TestANoisyTenantDoesNotHoldUpAnother runs three nodes with one data group. One vhost sends every
// costly input in a loop through all nodes, while another measures its confirms through each.
// Without -measure it runs for a moment on one node.
func TestANoisyTenantDoesNotHoldUpAnother(t *testing.T) {
	if !wanted("tenant") {
		return
	}
	lasts, size := 2*time.Second, 1
	if *measuring {
		lasts, size = 6**duration, 3
	}
	c := harness.Start(t, harness.Options{Nodes: size, Direct: true, Args: []string{"--groups", "1"}})
	if err := harness.MakeVhost("http://"+c.Node(1).Admin, noisyVhost); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), lasts)
	defer cancel()
	var all sync.WaitGroup
	var answers sync.Map
	times, errs := make([][]time.Duration, size), make([]error, 2*size)
	for i, node := range c.Members() {
		all.Go(func() { times[i], errs[i] = confirmTimes(ctx, node) })
		all.Go(func() { errs[size+i] = (&noisy{ctx: ctx, node: node}).run(i*len(costlyInputs)/size, &answers) })
	}
	all.Wait()
	if running := len(c.Running()); running != size || errors.Join(errs...) != nil {
		t.Fatalf("%d of %d nodes run: %v", running, size, errors.Join(errs...))
	}
	for _, input := range costlyInputs {
		if answer, sent := answers.Load(input.name); sent {
			t.Logf("%-28s %.150v", input.name, strings.ReplaceAll(fmt.Sprint(answer), "\n", " "))
		} else if *measuring {
			t.Errorf("%s was not through in %v: give a longer -duration", input.name, lasts)
		}
	}
	sorted := slices.Sorted(slices.Values(slices.Concat(times...)))
	p99 := sorted[len(sorted)*99/100]
	t.Logf("the other tenant: %d confirms, p50 %v, p99 %v (goal: below %v), longest %v",
		len(sorted), sorted[len(sorted)/2], p99, tenantGoal, sorted[len(sorted)-1])
	if sorted[len(sorted)-1] == time.Hour {
		t.Error("a message of the other tenant was not confirmed")
	}
}
