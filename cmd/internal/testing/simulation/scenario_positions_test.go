package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// positionRun has the readers of one position, and what happens to them.
type positionRun struct {
	linkedSites
	positionLedger
	random            *rand.Rand
	protocol          string
	session, sidecars bool
	readers           []*positionReader
	sidecar           []listeningSidecar // of each reader
	started           int
	published         int
}

func (x *positionRun) start(i int) {
	x.started++
	n := Pick(x.random, x.primary.Running())
	r := &positionReader{
		name: fmt.Sprint("reader ", x.started), node: n, session: x.session, stopping: make(chan struct{}), ended: make(chan struct{}),
	}
	network, address := "tcp", n.Name+amqpPort
	if x.sidecars {
		network, address = "unix", x.sidecar[i].socket
	} else if x.protocol == bySTOMP {
		address = n.Name + stompPort
	}
	var err error
	r.socket, err = x.Clients.DialContext(context.Background(), network, address)
	x.Must("connect", err)
	x.Cleanup(func() { _ = r.socket.Close() })
	x.Must("start "+r.name, positionProtocols[x.protocol](r))
	x.Eventf("%s reads at %s", r.name, n.Name)
	x.readers[i] = r
	go r.run(&x.positionLedger)
	time.Sleep(100 * time.Millisecond)
}

// end stops a reader cleanly, or kills it.
func (x *positionRun) end(i int, clean bool) {
	r := x.readers[i]
	x.Eventf("%s ends, cleanly: %t", r.name, clean)
	if clean {
		close(r.stopping)
	} else {
		x.crash(r, time.Now())
		_ = r.socket.Close()
	}
	nextFrom(x.World, "the end of "+r.name, r.ended)
	time.Sleep(100 * time.Millisecond)
}

func (x *positionRun) publish(count int) {
	c := x.primary.contact().openClient(positionVhost)
	for range count {
		c.store(streamName, strconv.Itoa(x.published))
		x.published++
	}
	hangUp(c.conn)
}

// lose runs a fault that takes nodes from their clients. Their readers start again, unless they have sidecars.
func (x *positionRun) lose(nodes []*Node, fault func()) {
	var lost []int
	for i, r := range x.readers {
		if !x.sidecars && slices.Contains(nodes, r.node) {
			lost = append(lost, i)
			x.crash(r, time.Now())
		}
	}
	fault()
	for _, i := range lost {
		x.end(i, false)
	}
	for _, i := range lost {
		x.start(i)
	}
}

var positionSteps = map[string]func(*positionRun){
	"restart": func(x *positionRun) {
		i := x.random.IntN(len(x.readers))
		x.end(i, x.random.IntN(2) == 0)
		x.start(i)
	},
	"pause for a week": func(x *positionRun) {
		for i := range x.readers {
			x.end(i, x.random.IntN(2) == 0)
		}
		x.publish(3)
		for _, n := range x.Nodes() {
			n.Site.hadWrongClock = true
			n.clockOffset.Add(int64(7 * 24 * time.Hour))
		}
		time.Sleep(90 * time.Second)
		for i := range x.readers {
			x.start(i)
		}
	},
	"kill a node": func(x *positionRun) {
		n := Pick(x.random, x.primary.Nodes)
		x.lose([]*Node{n}, func() {
			n.Kill()
			time.Sleep(Between(x.random, 0, time.Duration(len(x.primary.Nodes))*time.Second)) // a longer loss of all is a failover
			n.Start()
			x.Await("the node admits clients", n.admitsClient)
		})
	},
	"cut a node off": func(x *positionRun) {
		n := Pick(x.random, x.primary.Nodes)
		x.publish(400) // which the node can deliver without the others
		others := slices.DeleteFunc(Names(x.primary.Nodes), func(name string) bool { return name == n.Name })
		x.lose([]*Node{n}[:min(len(others), 1)], func() {
			heal, began := x.Network.Partition([]string{n.Name}, others), time.Now()
			time.Sleep(20 * time.Second)
			for i, r := range x.readers {
				select {
				case <-r.ended: // after a slow election, the other nodes close their clients too
					if !x.sidecars && r.node != n {
						x.crash(r, began)
						defer x.start(i)
					}
				default:
				}
			}
			heal()
			x.Await("the node admits clients", n.admitsClient)
		})
	},
	"move": func(x *positionRun) {
		n := x.primary.contact()
		group := mustGet[api.Vhost](n, "/api/vhosts/"+positionVhost).Group%2 + 1
		x.lose(x.primary.Nodes, func() {
			n.awaitSubmit(http.MethodPost, vhostMovePath(positionVhost), fmt.Sprintf(`{"to_group":%d}`, group))
			n.awaitText(vhostMovePath(positionVhost), api.VhostMoveDone)
		})
	},
	"fail over": func(x *positionRun) {
		x.awaitProtection()
		x.lose(x.primary.Nodes, func() {
			x.primary.killNodes()
			for _, n := range x.standby.Nodes {
				x.Await("the standby admits clients", n.admitsClient)
			}
			x.primary.Start()
			x.linkedSites = x.awaitRejoin()
		})
	},
}

func TestTheReadersOfAPositionSkipNoMessage(t *testing.T) {
	Search(t, 6, func(w *World) {
		x := &positionRun{random: w.Random("positions"), positionLedger: positionLedger{world: w}}
		x.linkedSites = addLinkedSites(w, Pick(x.random, []int{1, 3}), 1, 2).withMemoryStore().start().protect()
		x.protocol = Pick(x.random, slices.Sorted(maps.Keys(positionProtocols)))
		x.session = x.random.IntN(3) == 0
		x.sidecars = x.protocol != bySTOMP && x.random.IntN(2) == 0
		w.Eventf("the readers use %s; a named session: %t; sidecars: %t", x.protocol, x.session, x.sidecars)
		x.primary.createVhost(positionVhost, "{}")
		x.primary.contact().openClient(positionVhost).declare("stream", streamName)
		x.readers = make([]*positionReader, map[bool]int{true: 1, false: 2}[x.session])
		for i := range x.readers {
			if x.sidecars {
				x.sidecar = append(x.sidecar, x.primary.contact().startSidecar(strconv.Itoa(i)))
			}
			x.start(i)
		}
		for range 5 {
			x.publish(10 + x.random.IntN(60))
			time.Sleep(Between(x.random, 0, 3*time.Second))
			step := Pick(x.random, append(slices.Sorted(maps.Keys(positionSteps)), "restart", "restart"))
			w.Eventf("next: %s", step)
			positionSteps[step](x)
		}
		x.publish(1)
		w.Await("the readers have all messages", func() error {
			if got := x.count(); got != x.published {
				return fmt.Errorf("they have %d of %d", got, x.published)
			}
			return nil
		})
		for i := range x.readers {
			x.end(i, true)
		}
	})
}

// positionOf waits for the reports of the readers, and returns a position of the default vhost's stream.
func (n *Node) positionOf(name string) (p core.PositionInfo) {
	time.Sleep(reportTime)
	n.process.started.Load().Groups().View(1, func(m *core.View) {
		all := m.Positions("/", streamName)
		if at := slices.IndexFunc(all, func(p core.PositionInfo) bool { return p.Name == name }); at >= 0 {
			p = all[at]
		}
	})
	return p
}

func (c scriptedClient) readAs(name string, arguments amqp.Table) <-chan amqp.Delivery {
	all := amqp.Table{positionArgument: name, "x-stream-offset": "first"}
	maps.Copy(all, arguments)
	deliveries, err := c.Consume(streamName, "", false, false, false, false, all)
	c.world.Must("read the stream", err)
	return deliveries
}

func TestAPositionWaitsForTheCommitOfItsAcknowledgements(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startSiteOfGroups(w, 1, 1).contact()
		c := n.openClient("")
		c.declare("stream", streamName)
		c.store(streamName, "job")
		worker := scriptedClient{c.withoutConfirms(), c.conn, w}
		w.Must("prepare the worker", errors.Join(worker.Qos(1, 0, false), worker.Tx()))
		w.Must("acknowledge", nextFrom(w, "the job", worker.readAs("worker", nil)).Ack(false))
		before := n.positionOf("worker")
		w.Must("commit", worker.TxCommit())
		if after := n.positionOf("worker"); before.Lag != 1 || after.Lag != 0 {
			w.Errorf("the position is %+v before the commit, and %+v after it", before, after)
		}
	})
}

func TestAPositionPassesFilteredMessagesAndCountsDeletedOnes(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startSiteOfGroups(w, 1, 1).contact()
		c := n.openClient("")
		_, err := c.QueueDeclare(streamName, true, false, false, false, amqp.Table{"x-queue-type": "stream", "x-max-age": "8s"})
		w.Must("declare the stream", errors.Join(err, c.Qos(1, 0, false)))
		slow := c.readAs("slow", nil)
		c.readAs("choosy", amqp.Table{"x-stream-filter": "rare"})
		const old = 6
		for range old {
			c.store(streamName, strings.Repeat("x", 1<<20)) // more than a reader buffers
			time.Sleep(1100 * time.Millisecond)             // so that each is in its own file
		}
		d, got := nextFrom(w, "the first message", slow), uint64(0)
		time.Sleep(10 * time.Second)
		c.store(streamName, "new")
		for ; d.Ack(false) == nil && string(d.Body) != "new"; got++ {
			d = nextFrom(w, "the next message", slow)
		}
		if p := n.positionOf("slow"); p.Missed == 0 || p.Missed != old-got || p.Lag != 0 {
			w.Errorf("after %d old messages, the position is %+v", got, p)
		}
		if p := n.positionOf("choosy"); p.Missed != 0 || p.Lag != 0 {
			w.Errorf("the position of the filter is %+v", p)
		}
		n.awaitText("/api/queues/%2F/"+streamName, fmt.Sprintf(`"deliver_get":%d,`, got+1))
		skipWhileRetentionOvertakes(w, n, c)
	})
}

// skipWhileRetentionOvertakes lets a filter stall at its first message, while retention deletes some of the later ones. It
// must count only those, and not the ones that it skips.
func skipWhileRetentionOvertakes(w *World, n *Node, c scriptedClient) {
	rare := func(body string) {
		m := amqp.Publishing{Body: []byte(body), Headers: amqp.Table{"x-stream-filter-value": "rare"}}
		w.Must("publish", c.Publish("", streamName, false, false, m))
		time.Sleep(1100 * time.Millisecond)
	}
	others := func(count int) {
		for range count {
			c.store(streamName, strings.Repeat("x", 1<<20))
			time.Sleep(1100 * time.Millisecond)
		}
	}
	stalled := c.readAs("stalled", amqp.Table{"x-stream-filter": "rare", "x-stream-offset": "next"})
	rare("first")
	d := nextFrom(w, "the first rare message", stalled)
	const deleted = 2
	others(deleted)
	time.Sleep(12 * time.Second)
	others(2)
	rare("second")
	others(1)
	w.Must("acknowledge", d.Ack(false))
	d = nextFrom(w, "the second rare message", stalled)
	if p := n.positionOf("stalled"); string(d.Body) != "second" || p.Missed != deleted || p.Lag != 2 {
		w.Errorf("with the message %.10q unacknowledged, the position is %+v", d.Body, p)
	}
	w.Must("acknowledge", d.Ack(false))
	if p := n.positionOf("stalled"); p.Missed != deleted || p.Lag != 0 {
		w.Errorf("at the end, the position is %+v", p)
	}
}

func TestAnOperatorMovesAPositionThatARestoreBringsBack(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 1, 1)
		n := s.contact()
		_, restore := backedUpShop(s)
		c := n.openClient("shop")
		c.declare("stream", streamName)
		c.store(streamName, "before")
		time.Sleep(time.Second)
		since := time.Now()
		c.store(streamName, "after")
		const route = "/api/queues/shop/" + streamName + "/positions"
		w.Must("set the position", w.Operator.Call(n, http.MethodPut, route+"/billing", api.PositionTarget{Time: since}, nil))
		restore.at = n.awaitRecoveryPoint()
		n.mustSubmit(http.MethodDelete, route+"/billing", "")
		restore.mustRun(w)
		if d := nextFrom(w, "a message", n.openClient("shop").readAs("billing", nil)); string(d.Body) != "after" {
			w.Errorf("the reader begins with %q", d.Body)
		}
		if got := mustGet[[]api.Position](n, route); len(got) != 1 || got[0].Lag != 1 || got[0].Readers != 1 {
			w.Errorf("the positions are %+v", got)
		}
		if n.submit(http.MethodPut, route+"/billing", `{"offset":0}`) == nil {
			w.Errorf("a position was moved under its reader")
		}
	})
}

func TestANamedReaderGetsARequeuedMessageAgain(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startSiteOfGroups(w, 1, 1).contact()
		c := n.openClient("")
		c.declare("stream", streamName)
		for _, body := range []string{"a", "b", "c"} {
			c.store(streamName, body)
		}
		deliveries, got := c.readAs("careful", nil), ""
		for range 5 {
			d := nextFrom(w, "a message", deliveries)
			got += string(d.Body)
			if d.Redelivered != (len(got) > 3) {
				w.Errorf("after %s, redelivered is %t", got, d.Redelivered)
			}
			if got == "ab" {
				w.Must("requeue", d.Reject(true))
			} else {
				w.Must("acknowledge", d.Ack(false))
			}
		}
		if p := n.positionOf("careful"); got != "abcbc" || p.Lag != 0 {
			w.Errorf("the reader gets %s, and its position is %+v", got, p)
		}
	})
}

func TestAHungReaderLosesItsTurn(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startSiteOfGroups(w, 1, 1).contact()
		c := n.openClient("")
		c.declare("stream", streamName)
		c.store(streamName, "job")
		nextFrom(w, "the job", c.readAs("worker", amqp.Table{"x-consumer-timeout": 5000}))
		began := time.Now()
		nextFrom(w, "the job at the spare", n.openClient("").readAs("worker", nil))
		if waited := time.Since(began); waited < 4*time.Second || waited > 7*time.Second {
			w.Errorf("the spare has waited for %v", waited)
		}
	})
}
