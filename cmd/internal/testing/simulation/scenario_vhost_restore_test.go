package simulation

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// bulkyMessages of bulkyBytes each make a restore take several requests.
const (
	bulkyMessages = 8
	bulkyBytes    = 100 << 10
)

// awaitRecoveryPoint returns the present time, once the automatic backup covers it.
func (n *Node) awaitRecoveryPoint() time.Time {
	time.Sleep(replyTime)
	at := time.Now().Truncate(time.Millisecond)
	time.Sleep(replyTime)
	n.storeBackedUp()
	return at
}

// storeBulky creates the vhost "shop", with messages in its queue "orders".
func storeBulky(s *Site) scriptedClient {
	s.createVhost("shop", "{}")
	c := s.contact().openClient("shop")
	c.declare("quorum", "orders")
	for i := range bulkyMessages {
		c.store("orders", fmt.Sprint(i)+strings.Repeat("x", bulkyBytes))
	}
	return c
}

// checkBulky consumes the queue "orders" of a restored vhost.
func (n *Node) checkBulky(vhost string) {
	n.awaitText("/api/queues/"+vhost+"/orders", fmt.Sprintf(`"messages_ready":%d,`, bulkyMessages))
	for i, body := range n.openClient(vhost).take("orders", 5, bulkyMessages) {
		if body != fmt.Sprint(i)+strings.Repeat("x", bulkyBytes) {
			n.world.Errorf("message %d of %s is %.10q, with %d bytes", i, vhost, body, len(body))
		}
	}
}

// checkIncomplete checks that a vhost is listed as incomplete, refuses clients, and stays so.
func (n *Node) checkIncomplete(vhost string) {
	w := n.world
	time.Sleep(5 * time.Second) // for the task that creates registered vhosts
	n.mustRefuse(http.MethodPut, "/api/vhosts/"+vhost, "{}", "is incomplete")
	if v := mustGet[api.Vhost](n, "/api/vhosts/"+vhost); !v.Restoring || v.ClusterState[api.NodeName(n.Config.NodeID)] != "stopped" {
		w.Errorf("the incomplete vhost is listed as %+v", v)
	}
	if conn, err := n.dialAMQP(vhost, nil); err == nil {
		hangUp(conn)
		w.Errorf("the incomplete vhost admits a client")
	}
	for _, path := range []string{"/api/queues", "/api/definitions", "/api/overview", "/metrics", "/api/health/checks/virtual-hosts"} {
		w.Must("list the other vhosts", n.shows(path, true))
	}
}

// readStream returns the first messages of the stream "log".
func (n *Node) readStream(vhost string, count int) (messages []amqp.Publishing) {
	deliveries, err := n.openClient(vhost).Consume("log", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	n.world.Must("read the stream", err)
	for range count {
		d := nextFrom(n.world, "a message of the stream", deliveries)
		messages = append(messages, amqp.Publishing{Headers: d.Headers, Body: d.Body})
	}
	return messages
}

// furnishShop adds one of everything to the vhost "shop".
func furnishShop(n *Node, c scriptedClient) {
	n.mustSubmit(http.MethodPost, "/api/definitions/shop", `{
		"exchanges":[{"name":"events","type":"fanout","durable":true}],
		"queues":[{"name":"ranked","durable":true,"arguments":{"x-max-priority":5,"x-message-ttl":60000}},
			{"name":"log","durable":true,"arguments":{"x-queue-type":"stream","x-stream-initial-offset":40}},{"name":"idle","durable":true}],
		"bindings":[{"source":"events","destination":"ranked","destination_type":"queue"},
			{"source":"events","destination":"log","destination_type":"queue"}],
		"policies":[{"name":"limit","pattern":"^ranked$","definition":{"max-length":100}}]}`)
	n.mustSubmit(http.MethodPut, "/api/parameters/shovel/shop/out",
		`{"value":{"src-uri":"amqp:///shop","src-queue":"idle","dest-uri":"amqp:///shop","dest-queue":"orders"}}`)
	c.confirms("events", "", amqp.Publishing{Body: []byte("low"), Priority: 1})
	c.confirms("events", "", amqp.Publishing{Body: []byte("high"), Priority: 4, Headers: amqp.Table{"h": "v"}})
	c.confirms("events", "", amqp.Publishing{Body: []byte(strings.Repeat("large", 250_000))})
	_, _, err := c.Get("orders", false)
	n.world.Must("leave a message unacknowledged", err)
}

func TestARestoredVhostIsCompleteAtAPromotedStandby(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 2).withMemoryStore().start().protect()
		n, store := p.primary.contact(), addBackupStore(w)
		c := storeBulky(p.primary)
		store.setAt(n) // the queue is in the snapshot, and the rest in the log
		furnishShop(n, c)
		definitions, stream := mustGet[api.Definitions](n, "/api/definitions/shop"), n.readStream("shop", 3)
		at := n.awaitRecoveryPoint()
		c.store("orders", "too late")
		n.mustSubmit(http.MethodDelete, "/api/vhosts/shop", "")
		time.Sleep(time.Minute) // the TTLs pass
		n.storeBackedUp()

		others := p.startClients()
		restore := vhostRestore{from: store.Place, vhost: "shop", as: "again", via: viaNode(n)}
		restore.mustFail(w, "has no vhost 'shop' at that time")
		restore.at = at
		notes := restore.mustRun(w)
		for _, want := range []string{"will not expire (3)", "redelivered (1)", "Shovels and federation upstreams are left out"} {
			if !strings.Contains(notes, want) {
				w.Errorf("the notes do not say %q:\n%s", want, notes)
			}
		}
		restore.mustFail(w, "already exists")
		restore.as, restore.via = "elsewhere", viaNode(p.standby.contact())
		restore.mustFail(w, "primary")
		others.finishUnbroken()
		p.awaitProtection()
		w.Check(EqualReplicas, Healthy)

		p.awaitCaughtUp()
		p.primary.killNodes()
		p.awaitFailover(failoverBound)
		n = p.standby.contact()
		n.checkBulky("again")
		restored := mustGet[api.Definitions](n, "/api/definitions/again")
		if len(restored.Parameters) > 0 || len(restored.Policies) != 1 || len(restored.Queues) != len(definitions.Queues) ||
			len(restored.Exchanges) != len(definitions.Exchanges) || len(restored.Bindings) != len(definitions.Bindings) {
			w.Errorf("the definitions were\n%+v\nand are\n%+v", definitions, restored)
		}
		if got := n.openClient("again").take("ranked", 5, 3); got[0] != "high" || got[1] != "low" || got[2] != string(stream[2].Body) {
			w.Errorf("the priority queue has %.20q", got)
		}
		if got := n.readStream("again", 3); !reflect.DeepEqual(got, stream) {
			w.Errorf("the stream had %.200v, and has %.200v", stream[:2], got[:2])
		}
	})
}

// beforePart returns a vhostRestore.via that calls f before the request with the second part.
func beforePart(n *Node, f func() error) func(string) (*Node, error) {
	parts := 0
	return func(path string) (*Node, error) {
		if strings.HasSuffix(path, "/parts") {
			parts++
		}
		if parts == 2 {
			return n, f()
		}
		return n, nil
	}
}

func TestARestoreOfAVhostContinuesAfterALeadersDeathAndAnAlarm(t *testing.T) {
	Run(t, 2, func(w *World) {
		site, store := startSiteOfGroups(w, 3, 1), addBackupStore(w)
		storeBulky(site)
		store.setAt(site.contact())
		leader := site.awaitLeaderOf(1)
		n := leader.neighbour()
		restore := vhostRestore{from: store.Place, vhost: "shop", as: "first"}
		restore.via = beforePart(n, func() error {
			leader.Crash()
			return nil
		})
		restore.mustRun(w)
		leader.Start()
		w.AwaitReady()
		leader.checkBulky("first")

		var raised time.Time
		restore.as = "second"
		restore.via = beforePart(n, func() error {
			n.mustSubmit(http.MethodPut, "/api/node/alarm-limits", `{"memory_high":{"bytes":1000000}}`)
			time.Sleep(5 * time.Second)
			raised = time.Now()
			time.AfterFunc(20*time.Second, func() {
				_ = n.submit(http.MethodPut, "/api/node/alarm-limits", `{"memory_high":{"bytes":8000000000}}`)
			})
			return nil
		})
		restore.mustRun(w)
		if took := time.Since(raised); took < 20*time.Second {
			w.Errorf("the restore has ended %v into an alarm", took)
		}
		n.checkBulky("second")
		w.Check(EqualReplicas)
	})
}

func TestAnInterruptedRestoreOfAVhostNeverLooksComplete(t *testing.T) {
	runCases(t, map[string]int{"killed": 0, "failover": 1, "failover before the first part": 2}, func(w *World, interruption int) {
		p := addLinkedSites(w, 1, 1, 1).start()
		n, store := p.primary.contact(), addBackupStore(w)
		storeBulky(p.primary)
		store.setAt(n)
		restore := vhostRestore{from: store.Place, vhost: "shop", as: "again"}
		killed := errors.New("killed")
		restore.via = beforePart(n, func() error { return killed })
		if interruption == 2 { // the standby gets the registration, and nothing of the data group
			restore.via = func(path string) (*Node, error) {
				if strings.HasSuffix(path, "/parts") {
					return nil, killed
				}
				return n, nil
			}
		}
		restore.mustFail(w, "understudy vhosts delete again")
		if interruption > 0 {
			p.awaitCaughtUp()
			p.primary.killNodes()
			n = p.standby.contact()
			n.awaitSubmit(http.MethodPost, forcedPromotionPath, "")
			w.Await("the standby admits clients", n.admitsClient)
		}
		n.checkIncomplete("again")
		restore.via = viaNode(n)
		restore.mustFail(w, "is incomplete")
		n.mustSubmit(http.MethodDelete, "/api/vhosts/again", "")
		restore.mustRun(w)
		n.checkBulky("again")
	})
}

// The restored moments cover every step of the move, and the fragments after it.
func TestAVhostIsRestoredFromEveryMomentOfItsMoveIntoFragments(t *testing.T) {
	Run(t, 1, func(w *World) {
		site, store := startSiteOfGroups(w, 1, jobFragments), addBackupStore(w)
		n := site.contact()
		n.storeBacklog()
		store.setAt(n)
		n.mustSubmit(http.MethodPost, defaultMovePath, fmt.Sprintf(`{"fragments":%d}`, jobFragments))
		var moments []time.Time
		for _, step := range []string{api.VhostMovePausing, api.VhostMoveCleaning, api.VhostMoveDone} {
			n.awaitMoveStep(step)
			moments = append(moments, time.Now())
		}
		n.openInFragment("", 2).store("backlog", "100")
		moments = append(moments, n.awaitRecoveryPoint())
		proxy := site.joinProxy() // it has no replica of the data groups
		for i, at := range moments {
			name, count := fmt.Sprint("moment", i), backlogLength
			if i == len(moments)-1 {
				count++
			}
			_, err := vhostRestore{from: store.Place, vhost: "/", as: name, at: at, via: viaNode(proxy)}.run(context.Background(), w)
			w.Must("restore "+name, err)
			n.awaitText("/api/queues/"+name+"/backlog", fmt.Sprintf(`"messages_ready":%d,`, count))
			if got := n.openClient(name).take("backlog", 5, count); !slices.IsSorted(got) || len(slices.Compact(got)) != count {
				w.Errorf("%s has %v", name, got)
			}
		}
	})
}
