package simulation

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/session"
)

const (
	noisyBudget = 1 << 20
	noisyBody   = 16 << 10
	// noisyMargin is the manual's margin for each publishing connection.
	noisyMargin = 256 << 10
	fanOut      = 8
)

// storing is a way in which a vhost can store the messages that are published to jobExchange with the key "q".
type storing struct {
	prepare func(c scriptedClient)
	// open replaces the publisher of any protocol, if the way needs a certain one.
	open   func(n *Node) func(number int, body string) error
	copies int
	place  string // as a problem names it
}

func (c scriptedClient) declareBound(name string, arguments amqp.Table) {
	_, err := c.QueueDeclare(name, true, false, false, false, arguments)
	c.world.Must("declare "+name, errors.Join(err, c.QueueBind(name, "q", jobExchange, false, nil)))
}

// withoutConfirms opens a channel on which nothing limits the publishes or the deliveries.
func (c scriptedClient) withoutConfirms() *amqp.Channel {
	ch, err := c.conn.Channel()
	c.world.Must("open a channel", err)
	return ch
}

func (c scriptedClient) declareCopies() {
	for i := range fanOut {
		c.declareBound(fmt.Sprint("q", i), nil)
	}
}

func (n *Node) openTransaction() func(int, string) error {
	ch := n.openClient("noisy").withoutConfirms()
	n.world.Must("begin a transaction", ch.Tx())
	return func(_ int, body string) error {
		return ch.Publish(jobExchange, "q", false, false, amqp.Publishing{Body: []byte(body)})
	}
}

var waysOfStoring = map[string]storing{
	"ready": {prepare: func(c scriptedClient) { c.declareBound("q", nil) }, place: `queue \"q\"`},
	"unacknowledged": {place: `queue \"q\"`, prepare: func(c scriptedClient) {
		c.declareBound("q", amqp.Table{"x-queue-type": "quorum"})
		_, err := c.withoutConfirms().Consume("q", "", false, false, false, false, nil)
		c.world.Must("consume", err)
	}},
	"stream": {prepare: func(c scriptedClient) { c.declareBound("q", amqp.Table{"x-queue-type": "stream"}) }, place: `stream \"q\"`},
	"copies": {copies: fanOut, place: `queue \"q0\"`, prepare: scriptedClient.declareCopies},
	"dead letters": {place: `queue \"dead\"`, prepare: func(c scriptedClient) {
		c.declare("classic", "dead")
		c.declareBound("q", amqp.Table{"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	}},
	"dead letters without a route": {place: "dead letters that wait", prepare: func(c scriptedClient) {
		c.declareBound("q", amqp.Table{
			"x-queue-type": "quorum", "x-message-ttl": 1, "x-overflow": "reject-publish",
			"x-dead-letter-exchange": "missing", "x-dead-letter-strategy": "at-least-once",
		})
	}},
	"delayed": {
		place: `delayed exchange \"later\"`,
		prepare: func(c scriptedClient) {
			err := c.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"})
			c.world.Must("declare the exchange", err)
		},
		open: func(n *Node) func(int, string) error {
			ch := n.openClient("noisy").withoutConfirms()
			return func(_ int, body string) error {
				return ch.Publish("later", "", false, false, amqp.Publishing{Headers: amqp.Table{"x-delay": 1 << 30}, Body: []byte(body)})
			}
		},
	},
	"open transaction": {
		place: "open transactions", prepare: func(c scriptedClient) { c.declareBound("q", nil) },
		open: (*Node).openTransaction,
	},
	"transaction with copies": {
		copies: fanOut, place: "open transactions", prepare: scriptedClient.declareCopies, open: (*Node).openTransaction,
	},
	"retained": {place: "retained messages", prepare: func(scriptedClient) {}, open: func(n *Node) func(int, string) error {
		socket, err := n.world.Clients.DialContext(context.Background(), "tcp", n.Name+mqttPort)
		n.world.Must("connect", err)
		n.world.Cleanup(func() { _ = socket.Close() })
		c := mqttSocket{bufio.NewReader(socket), bufio.NewWriter(socket)}
		n.world.Must("log in", c.request(&packets.Connect{
			ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: n.Name,
			UsernameFlag: true, Username: "noisy:" + user, PasswordFlag: true, Password: []byte(password),
		}))
		return func(number int, body string) error {
			return c.send(&packets.Publish{Topic: fmt.Sprint(n.Name, "/", number), Retain: true, Payload: []byte(body)})
		}
	}},
}

const behindSidecar = "AMQP 0-9-1 behind a sidecar"

func (n *Node) openBehindSidecar(vhost string) func(int, string) error {
	ch := n.openClientBehindSidecar(vhost).withoutConfirms()
	return func(_ int, body string) error {
		return ch.Publish(jobExchange, "q", false, false, amqp.Publishing{Body: []byte(body)})
	}
}

// openCareless connects a publisher that waits for nothing.
func (n *Node) openCareless(vhost, protocol string) func(int, string) error {
	if protocol == behindSidecar {
		return n.openBehindSidecar(vhost)
	}
	ctx, cancel := context.WithCancel(context.Background())
	l := &carelessLink{
		carelessClient: &carelessClient{name: n.Name, protocol: protocol, to: "q"}, clientVisit: &clientVisit{node: n},
		application: &application{resultLedger: resultLedger{world: n.world, name: vhost}}, deliveries: make(chan carelessDelivery),
	}
	n.world.Cleanup(func() {
		cancel()
		l.readers.Wait()
	})
	n.world.Must("connect by "+protocol, carelessProtocols[protocol](l, ctx))
	return func(_ int, body string) error { return l.publish(body) }
}

// flood publishes messages as fast as the broker takes them. wait returns once all are written.
func (w *World) flood(publishers []func(int, string) error, messages, bodyBytes int) (wait func()) {
	var running sync.WaitGroup
	var failed atomic.Pointer[error]
	for _, publish := range publishers {
		running.Go(func() {
			for number := range messages / len(publishers) {
				if err := publish(number, strings.Repeat("x", bodyBytes)); err != nil {
					failed.Store(&err)
					return
				}
			}
		})
	}
	ended := make(chan struct{})
	go func() {
		running.Wait()
		close(ended)
	}()
	return func() {
		nextFrom(w, "the end of the flood", ended)
		if err := failed.Load(); err != nil {
			w.Errorf("a publisher has failed: %v", *err)
		}
	}
}

func (n *Node) storedIn(vhost string) int {
	return int(mustGet[api.Vhost](n, "/api/vhosts/"+vhost).StoredBytes)
}

func (n *Node) setLimit(vhost, limit string, value int) {
	n.awaitSubmit(http.MethodPut, "/api/vhost-limits/"+vhost+"/"+limit, fmt.Sprintf(`{"value":%d}`, value))
	time.Sleep(3 * time.Second) // for the nodes without a replica
}

// staysQuiet has a vhost confirm messages for some seconds, and fails if its publisher is ever blocked.
func (n *Node) staysQuiet(vhost string) (check func()) {
	c := n.openClient(vhost)
	c.declare("classic", "payments")
	blocked := c.conn.NotifyBlocked(make(chan amqp.Blocking, 100))
	return func() {
		for range 20 {
			c.store("payments", "a payment")
			time.Sleep(250 * time.Millisecond)
		}
		if len(blocked) > 0 {
			n.world.Errorf("the quiet vhost was blocked: %v", <-blocked)
		}
	}
}

func TestANoisyVhostBlocksOnlyItself(t *testing.T) {
	Search(t, 6, func(w *World) {
		random := w.Random("noise")
		name := Pick(random, slices.Sorted(maps.Keys(waysOfStoring)))
		way, protocol := waysOfStoring[name], Pick(random, []string{oneChannel, byAMQP10, bySTOMP, byMQTT, behindSidecar})
		limited, copies := random.IntN(2) == 0, max(way.copies, 1)
		s := w.addSiteOfGroups("a", Pick(random, []int{1, 3}), 1+random.IntN(2))
		const diskBytes, roomBytes = 256 << 20, 16 << 20
		for _, n := range s.Nodes {
			n.TuneRaft = func(o *replication.Options) { o.SegmentBytes, o.CheckpointBytes = smallSegmentBytes, smallSegmentBytes }
			if !limited {
				n.diskBytes, n.Config.DiskFreeMin = diskBytes, fmt.Sprint(diskBytes-roomBytes)
			}
		}
		s.Start()
		w.AwaitReady()
		w.Eventf("%s by %s, limited: %t", name, protocol, limited)
		n := s.contact()
		s.createVhost("noisy", "{}")
		s.createVhost("quiet", "{}")
		checkQuiet := Pick(random, s.Nodes).staysQuiet("quiet")
		way.prepare(n.openClient("noisy"))
		offered := (roomBytes + 2*noisyBudget) / noisyBody
		if limited {
			n.setLimit("noisy", api.LimitBytes, noisyBudget)
			offered = 6 * noisyBudget / noisyBody
		}
		time.Sleep(time.Second)
		var publishers []func(int, string) error
		for _, at := range s.Nodes[:1+random.IntN(len(s.Nodes))] {
			if way.open != nil {
				publishers = append(publishers, way.open(at))
			} else {
				publishers = append(publishers, at.openCareless("noisy", protocol))
			}
		}
		offered -= offered % len(publishers)
		wait := w.flood(publishers, offered, noisyBody)
		checkQuiet()

		stored := n.storedIn("noisy")
		if storedMax := noisyBudget + copies*len(publishers)*noisyMargin; limited && (stored < noisyBudget || stored > storedMax) {
			w.Errorf("the vhost stores %d bytes, want %d to %d", stored, noisyBudget, storedMax)
		}
		n.awaitText("/api/problems", way.place)
		if limited {
			s.acceptPlainPorts()
			n.awaitText("/health/cluster", "ok")
		}
		for _, n := range s.Nodes {
			n.mustSubmit(http.MethodPut, "/api/node/alarm-limits", `{"disk_free_min":{"bytes":0}}`)
		}
		n.mustSubmit(http.MethodDelete, "/api/vhost-limits/noisy/"+api.LimitBytes, "")
		wait()
		w.Await("every message is stored once", func() error {
			const overhead = 400
			if bytes := n.storedIn("noisy") / copies; bytes < offered*noisyBody || bytes >= offered*(noisyBody+overhead) {
				return fmt.Errorf("%d bytes are stored for %d messages", bytes, offered)
			}
			return nil
		})
	})
}

func TestAVhostThatIsAloneFillsTheDiskUpToItsAlarm(t *testing.T) {
	Run(t, 1, func(w *World) {
		n, c := startOnSmallDisk(w, "a", 0)
		blocked := c.conn.NotifyBlocked(make(chan amqp.Blocking, 1))
		for len(blocked) == 0 {
			c.send("q", strings.Repeat("x", noisyBody))
			time.Sleep(20 * time.Millisecond)
		}
		if b := <-blocked; b.Reason != "low on disk" {
			w.Errorf("the only vhost waits at %d bytes, because %s", n.storedIn("%2F"), b.Reason)
		}
		n.mustSubmit(http.MethodDelete, "/api/queues/%2F/q", "")
	})
}

func TestAVhostLeavesRoomOnTheSmallerDiskOfASynchronousStandby(t *testing.T) {
	Search(t, 2, func(w *World) {
		const diskBytes, bodyBytes = 64 << 20, 64 << 10
		p := addLinkedSites(w, oneOrThree(w), 1, 1)
		for _, n := range p.standby.Nodes {
			n.TuneRaft = func(o *replication.Options) { o.SegmentBytes, o.CheckpointBytes = smallSegmentBytes, smallSegmentBytes }
			n.diskBytes, n.Config.DiskFreeMin = diskBytes, fmt.Sprint(diskBytes/2)
		}
		p.start().requireSync("block")
		n := Pick(w.Random("entrance"), p.primary.Nodes)
		p.primary.createVhost("noisy", "{}")
		checkQuiet := n.staysQuiet("")
		c := n.openClient("noisy")
		c.declare("classic", "q")
		blocked := c.conn.NotifyBlocked(make(chan amqp.Blocking, 1000))
		for sent := 0; len(blocked) == 0 && sent < diskBytes; sent += bodyBytes {
			c.send("q", strings.Repeat("x", bodyBytes))
			time.Sleep(20 * time.Millisecond)
		}
		if b := nextFrom(w, "the block", blocked); !strings.Contains(b.Reason, "share of the disk") {
			w.Errorf("the noisy vhost waits, because %s", b.Reason)
		}
		checkQuiet()
		n.mustSubmit(http.MethodDelete, "/api/queues/noisy/q", "")
	})
}

func TestAWorkerEmptiesAVhostThatIsFull(t *testing.T) {
	runCases(t, map[string]bool{"without waiting": false, "after the confirm": true}, func(w *World, waits bool) {
		s := startSiteOfGroups(w, 1, 1)
		n := s.contact()
		s.createVhost("noisy", "{}")
		c := n.openClient("noisy")
		c.declare("classic", "jobs")
		const jobs, resultBytes = 3 * session.WorkerBytes / (256 << 10), 256 << 10
		for range jobs {
			c.store("jobs", strings.Repeat("x", resultBytes))
		}
		n.setLimit("noisy", api.LimitBytes, noisyBudget)
		worker := n.openClient("noisy")
		deliveries := worker.subscribe("jobs", false)
		c.declare("classic", "results")
		for range jobs {
			d := nextFrom(w, "a job", deliveries)
			if waits {
				worker.store("results", string(d.Body))
			} else {
				worker.send("results", string(d.Body))
			}
			w.Must("acknowledge", d.Ack(false))
		}
		n.awaitText("/api/queues/noisy/results", fmt.Sprintf(`"messages":%d,`, jobs))
	})
}

func TestAVhostsRatesHoldAcrossItsNodes(t *testing.T) {
	protocols := map[string]string{
		oneChannel: oneChannel, byAMQP10: byAMQP10, bySTOMP: bySTOMP, byMQTT: byMQTT, behindSidecar: behindSidecar,
	}
	runCases(t, protocols, func(w *World, protocol string) {
		const rate, seconds = 200, 20
		s := startSiteOfGroups(w, 3, 1)
		n := s.contact()
		s.createVhost("noisy", "{}")
		n.openClient("noisy").declareBound("q", nil)
		n.setLimit("noisy", api.LimitPublishRate, rate)
		var publishers []func(int, string) error
		for _, at := range s.Nodes[:2] {
			publishers = append(publishers, at.openCareless("noisy", protocol))
		}
		began := time.Now()
		wait := w.flood(publishers, rate*seconds, 10)
		n.staysQuiet("")()
		n.awaitText("/api/queues/noisy/q", fmt.Sprintf(`"messages":%d,`, rate*seconds))
		wait()
		if took := time.Since(began).Seconds(); took < seconds*0.75 || took > seconds*1.25 {
			w.Errorf("%d messages took %.1f s at %d a second", rate*seconds, took, rate)
		}

		n.setLimit("noisy", api.LimitConnectionRate, 2)
		began = time.Now()
		for range 12 {
			n.openClient("noisy")
			n.openClient("")
		}
		if took := time.Since(began).Seconds(); took < 4.9 || took > 6 {
			w.Errorf("12 connections took %.1f s at 2 a second", took)
		}
	})
}

func TestABudgetHoldsAfterAMoveARestoreAndAFailover(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 2).withMemoryStore().start().protect()
		n := p.primary.contact()
		_, restore := backedUpShop(p.primary)
		wantFull := func(n *Node) {
			time.Sleep(time.Second)
			c := n.openClient("shop")
			blocked := c.conn.NotifyBlocked(make(chan amqp.Blocking, 1))
			c.send("orders", "beyond the limit")
			if b := nextFrom(w, "the block", blocked); !strings.Contains(b.Reason, api.LimitBytes) {
				w.Errorf("the publisher waits, because %s", b.Reason)
			}
			hangUp(c.conn)
			n.awaitText("/metrics/vhosts", `understudy_vhost_publishers_waiting{vhost="shop"} 1`)
			n.awaitText("/metrics/vhosts", `understudy_vhost_limit{vhost="shop",fragment="0",limit="max-bytes"} 1`)
		}
		n.setLimit("shop", api.LimitBytes, 1)
		restore.at = n.awaitRecoveryPoint()
		group := mustGet[api.Vhost](n, "/api/vhosts/shop").Group%2 + 1
		n.awaitSubmit(http.MethodPost, vhostMovePath("shop"), fmt.Sprintf(`{"to_group":%d}`, group))
		n.awaitText("/api/vhosts/shop", fmt.Sprintf(`"group":%d`, group))
		time.Sleep(noticeTime)
		wantFull(n)
		restore.mustRun(w)
		wantFull(n)
		p.awaitProtection()
		p.standby.contact().awaitText("/metrics/vhosts", "\nunderstudy_vhosts 0\n")
		p.primary.killNodes()
		p.awaitFailover(failoverBound)
		wantFull(p.standby.contact())
	})
}
