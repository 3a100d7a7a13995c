package bench

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var features = flag.String("features", "", "only these features of TestBreadth, with commas between them")

// The goals of a row of TestBreadth.
const (
	breadthRatioGoal  = 0.5
	breadthGrowthGoal = 1.5
)

// breadthRatioGoals has the rows with another goal than breadthRatioGoal.
var breadthRatioGoals = map[string]float64{directReplyStep: 0.7}

// feature is a group of steps that share their state. size is 1 for the usual amount of that state, and 10 for ten times that.
type feature struct {
	name string
	run  func(x *trial, size int)
}

// topology starts Understudy and RabbitMQ in the same shape.
type topology struct {
	name      string
	nodes     int
	sidecar   bool
	entrances bool // the brokers also offer TLS, WebSocket, OAuth 2 and LDAP
	unmatched bool // RabbitMQ lacks the features
	features  []feature
}

var topologies = []topology{
	{name: "one node", nodes: 1, features: slices.Concat(adminFeatures, messageFeatures)},
	{name: "three nodes", nodes: 3, features: messageFeatures},
	{name: "a sidecar", nodes: 1, sidecar: true, features: messageFeatures},
	{name: "other entrances", nodes: 1, entrances: true, features: entranceFeatures},
	{name: "own features", nodes: 1, unmatched: true, features: ownFeatures},
}

// contestant is a running broker.
type contestant struct {
	url, admin string // of AMQP without a vhost, and of the HTTP API
	pids       []int
	entrances  *entrances // nil unless the topology has them
}

func (d topology) startOurs(t *testing.T) (b contestant) {
	o := harness.Options{Nodes: d.nodes, Direct: true}
	if d.entrances {
		b.entrances = newEntrances(t)
		o.Args = b.entrances.arguments()
	}
	c := harness.Start(t, o)
	first := c.Node(1)
	b.url, b.admin = first.URL(), "http://"+first.Admin
	for _, n := range c.Running() {
		b.pids = append(b.pids, n.Pid())
	}
	if d.entrances {
		b.entrances.setRules(t, first)
	}
	if d.sidecar {
		s := harness.StartSidecar(t, first.AMQP)
		b.url, b.pids = s.URL(), append(b.pids, s.Pid())
	}
	return b
}

func (d topology) startRabbitMQ(t *testing.T) (b contestant) {
	configs, plugins := make([]string, d.nodes), []string{"rabbitmq_shovel", "rabbitmq_federation"}
	if d.entrances {
		b.entrances = newEntrances(t)
		configs[0], plugins = b.entrances.rabbitMQConfig(t)
	}
	for _, r := range slices.Backward(harness.StartConfiguredRabbitMQs(t, configs, plugins...)) {
		b.url, b.admin, b.pids = r.URL, r.Admin, append(b.pids, r.Pid())
	}
	return b
}

// make bench ONLY=breadth, or with go test: -run Breadth/one_node/ -args -measure -only=breadth [-features=NAME,...]
//
// TestBreadth reports the brokers' CPU time for one operation of each feature, at two sizes. Without -measure it is a smoke
// test of Understudy.
func TestBreadth(t *testing.T) {
	if *measuring && *only != "breadth" {
		return
	}
	for _, d := range topologies {
		d.features = slices.DeleteFunc(slices.Clone(d.features), func(f feature) bool {
			return *features != "" && !slices.Contains(strings.Split(*features, ","), f.name)
		})
		if len(d.features) == 0 {
			continue
		}
		t.Run(d.name, func(t *testing.T) {
			us := d.measure(t, "ours", d.startOurs)
			var them []timing
			if *measuring && *withRabbit && !d.unmatched {
				them = d.measure(t, "RabbitMQ", d.startRabbitMQ)
			}
			if *measuring && !t.Failed() {
				reportBreadth(t, us, them)
			}
		})
	}
}

// timing is the CPU time of one operation of a step, at both sizes.
type timing struct {
	step string
	cpu  []time.Duration
}

// measure runs one broker alone, because even an idle RabbitMQ takes a share of the processors.
func (d topology) measure(t *testing.T, name string, start func(*testing.T) contestant) (timings []timing) {
	sizes := []int{1}
	if *measuring {
		sizes = []int{1, 10}
	}
	t.Run(name, func(t *testing.T) {
		b := start(t)
		for _, f := range d.features {
			for _, size := range sizes {
				x := &trial{T: t, contestant: b, vhost: fmt.Sprint(f.name, size), timings: &timings}
				x.addVhost(x.vhost)
				f.run(x, size)
				x.end()
			}
		}
	})
	return timings
}

// reportBreadth prints and judges the timings. them is nil if RabbitMQ has not run.
func reportBreadth(t *testing.T, us, them []timing) {
	table := "| Operation | Ours, µs | RabbitMQ, µs | Ratio | Ratio at 10x | Our growth |\n|---|---|---|---|---|---|\n"
	for i, x := range us {
		comparison, growth := "| |", float64(x.cpu[1])/float64(x.cpu[0])
		if them != nil {
			ratio := func(size int) float64 { return float64(x.cpu[size]) / float64(them[i].cpu[size]) }
			comparison = fmt.Sprintf("%.1f | %.2f | %.2f", them[i].cpu[0].Seconds()*1e6, ratio(0), ratio(1))
			if goal := cmp.Or(breadthRatioGoals[x.step], breadthRatioGoal); max(ratio(0), ratio(1)) > goal {
				t.Errorf("%s: the goal is a ratio of at most %v", x.step, goal)
			}
		}
		table += fmt.Sprintf("| %s | %.1f | %s | %.1f |\n", x.step, x.cpu[0].Seconds()*1e6, comparison, growth)
		if growth > breadthGrowthGoal && !strings.HasPrefix(x.step, ofAll) {
			t.Errorf("%s: the goal is a growth of at most %v", x.step, breadthGrowthGoal)
		}
	}
	t.Log("\n" + table)
}

// trial is one run of a feature on one broker, in a vhost of its own.
type trial struct {
	*testing.T
	contestant
	vhost       string
	timings     *[]timing
	connections []*amqp.Connection
	created     []string // the paths to delete at the end
}

func (x *trial) end() {
	for _, c := range x.connections {
		_ = c.Close() // a step may have closed it
	}
	for _, path := range slices.Backward(x.created) {
		x.call(http.MethodDelete, path, nil)
	}
}

// amount returns a number of objects or operations. A smoke test takes fewer.
func amount(n int) int {
	if *measuring {
		return n
	}
	return max(n/50, 10)
}

func (x *trial) cpu() time.Duration {
	spent, err := other{pids: x.pids}.spent()
	must(x.T, err)
	return spent.cpu
}

// settle waits until the broker is nearly idle, for up to three seconds.
func (x *trial) settle() {
	const look = 100 * time.Millisecond
	for end := time.Now().Add(3 * time.Second); *measuring && time.Now().Before(end); {
		before := x.cpu()
		time.Sleep(look)
		if x.cpu()-before < look/20 {
			return
		}
	}
}

// step records the CPU time of some operations, with the work that the broker finishes after its last answer.
func (x *trial) step(name string, operations int, run func()) {
	x.settle()
	before := x.cpu()
	run()
	x.settle()
	each := (x.cpu() - before) / time.Duration(operations)
	if at := slices.IndexFunc(*x.timings, func(t timing) bool { return t.step == name }); at >= 0 {
		(*x.timings)[at].cpu = append((*x.timings)[at].cpu, each)
	} else {
		*x.timings = append(*x.timings, timing{name, []time.Duration{each}})
	}
}

// repeat is step for one operation that runs many times.
func (x *trial) repeat(name string, times int, operation func(i int)) {
	x.step(name, times, func() {
		for i := range times {
			operation(i)
		}
	})
}

type object = map[string]any

// call sends a request to the HTTP API, and returns its answer.
func (x *trial) call(method, path string, body object) []byte {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // the steps send only JSON's types
	}
	r, err := http.NewRequestWithContext(x.Context(), method, x.admin+"/api/"+path, bytes.NewReader(text))
	must(x.T, err)
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Accept-Encoding", "identity")
	response, err := http.DefaultClient.Do(r)
	must(x.T, err)
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= http.StatusMultipleChoices {
		x.Fatalf("%s %s: %s %.200s %v", method, path, response.Status, answer, err)
	}
	return answer
}

// awaitAnswer repeats a request until its answer contains a text.
func (x *trial) awaitAnswer(method, path string, body object, text string) {
	for end := time.Now().Add(harness.Timeout); !bytes.Contains(x.call(method, path, body), []byte(text)); time.Sleep(time.Second / 4) {
		if time.Now().After(end) {
			x.Fatalf("the answer to %s %s still lacks %s", method, path, text)
		}
	}
}

func (x *trial) addVhost(name string) {
	x.call(http.MethodPut, "vhosts/"+name, object{})
	x.created = append(x.created, "vhosts/"+name)
}

// channel opens a connection with one channel, which stays until the end of the trial.
func (x *trial) channel() *amqp.Channel { return x.channelAt(x.url+x.vhost, nil) }

func (x *trial) channelAt(url string, security *tls.Config) *amqp.Channel {
	c, err := amqp.DialTLS(url, security)
	must(x.T, err)
	x.connections = append(x.connections, c)
	ch, err := c.Channel()
	must(x.T, err)
	return ch
}

func (x *trial) declare(ch *amqp.Channel, queue string, arguments amqp.Table) {
	_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
	must(x.T, err)
}

func (x *trial) consume(ch *amqp.Channel, queue string, noAck bool, arguments amqp.Table) <-chan amqp.Delivery {
	deliveries, err := ch.Consume(queue, "", noAck, false, false, false, arguments)
	must(x.T, err)
	return deliveries
}

func (x *trial) next(deliveries <-chan amqp.Delivery) amqp.Delivery {
	select {
	case d, open := <-deliveries:
		if open {
			return d
		}
	case <-time.After(time.Minute):
	}
	x.Fatal("a delivery is missing")
	return amqp.Delivery{}
}
