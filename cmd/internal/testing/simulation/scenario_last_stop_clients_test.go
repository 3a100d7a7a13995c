package simulation

import (
	"bufio"
	"context"
	"errors"
	"maps"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

// socketTo connects a client to a port of the node, until the simulation ends.
func (n *Node) socketTo(port string) net.Conn {
	socket, err := n.world.Clients.DialContext(context.Background(), "tcp", n.Name+port)
	n.world.Must("connect to "+n.Name, err)
	n.world.Cleanup(func() { _ = socket.Close() })
	return socket
}

// A onePublish connects a client to the vhost "single", and publishes one message.
type onePublish func(n *Node)

func onceBy(open eventsOpener) onePublish {
	return func(n *Node) {
		publish, disconnect, err := open(n, "single")
		n.world.Must("connect", err)
		n.world.Cleanup(disconnect)
		n.world.Must("publish", publish("an event"))
	}
}

func onceWithConfirm(n *Node) { n.openClient("single").send("events", "an event") }

func onceInTransaction(n *Node) {
	ch, err := n.openClient("single").conn.Channel()
	n.world.Must("open a channel", err)
	n.world.Must("publish", errors.Join(ch.Tx(), ch.Publish("", "events", false, false, amqp.Publishing{})))
}

func onceBySTOMP(frames ...stomptest.Frame) onePublish {
	return func(n *Node) {
		client := stomptest.On(n.socketTo(stompPort))
		_, err := client.Connect("login:"+user, "passcode:"+password, "host:single")
		n.world.Must("connect", err)
		n.world.Must("publish", client.Post(frames...))
	}
}

func onceByMQTT(qos byte) onePublish {
	return func(n *Node) {
		socket := n.socketTo(mqttPort)
		c := mqttSocket{bufio.NewReader(socket), bufio.NewWriter(socket)}
		n.world.Must("connect", c.request(&packets.Connect{
			ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: "device", Properties: &packets.Properties{},
			UsernameFlag: true, Username: "single:" + user, PasswordFlag: true, Password: []byte(password),
		}))
		n.world.Must("publish", c.send(&packets.Publish{Topic: "events", QoS: qos, PacketID: uint16(qos)}))
	}
}

func TestAStopThatEndsAQuorumClosesOnlyPublishersWithoutConfirms(t *testing.T) {
	type client struct {
		publish onePublish
		stays   bool
		blocked bool // by an alarm
	}
	send := func(headers ...string) stomptest.Frame {
		return stomptest.Send("/topic/events", "an event", headers...)
	}
	const transaction = "transaction:t"
	begin, commit := stomptest.New("BEGIN", transaction), stomptest.New("COMMIT", transaction)
	clients := map[string]client{
		"AMQP 0-9-1 without confirms": {publish: onceBy((*Node).openUnconfirmed)},
		"AMQP 0-9-1 with confirms":    {publish: onceWithConfirm, stays: true},
		"AMQP 0-9-1 in a transaction": {publish: onceInTransaction, stays: true},
		"STOMP without a receipt":     {publish: onceBySTOMP(send())},
		"STOMP in a transaction":      {publish: onceBySTOMP(begin, send(transaction), commit)},
		"STOMP with a receipt":        {publish: onceBySTOMP(send("receipt:1")), stays: true},
		"MQTT at QoS 0":               {publish: onceByMQTT(0)},
		"MQTT at QoS 1":               {publish: onceByMQTT(1), stays: true},
	}
	for name, c := range maps.Clone(clients) {
		c.blocked = true
		clients[name+", blocked"] = c
	}
	clients["AMQP 1.0, pre-settled"] = client{publish: onceBy((*Node).openPresettled)} // during an alarm it has no credit
	runCases(t, clients, func(w *World, c client) {
		only, other := startWithOnlyReplica(w, 10)
		declaring := only.openClient("single")
		declaring.declare("classic", "events")
		hangUp(declaring.conn) // a node without a replica closes its clients if it misses the last results before an exit
		if c.blocked {
			other.shortage.Store(&shortage{resource: "memory", until: w.elapsed() + 3*noticeTime})
			time.Sleep(time.Second)
		}
		c.publish(other)
		time.Sleep(noticeTime)
		only.Stop()
		only.Start()
		time.Sleep(2 * noticeTime)
		if stays := len(mustGet[[]api.Connection](other, "/api/connections")) > 0; stays != c.stays {
			w.Errorf("connected after a quick restart of the only replica: %v, want %v", stays, c.stays)
		}
	})
}

func TestAStopThatEndsAQuorumClosesClientsThatBeginToPublishBeforeTheExit(t *testing.T) {
	// The close of each slow client takes lag, in which the next client begins to publish.
	const lag = 2 * time.Second
	runCases(t, map[string]int{"during the first close": 1, "during the second close": 2}, func(w *World, slowClients int) {
		only, other := startWithOnlyReplica(w, 30)
		var slow []scriptedClient
		for range slowClients {
			conn, err := other.dialLate("single", lag)
			w.Must("connect", err)
			w.Cleanup(func() { hangUp(conn) })
			ch, err := conn.Channel()
			w.Must("open a channel", err)
			slow = append(slow, scriptedClient{ch, conn, w})
		}
		begin := make(chan struct{})
		openEarly := func(n *Node, vhost string) (func(string) error, func(), error) {
			defer func() { <-begin }()
			return n.openUnconfirmed(vhost)
		}
		other.wantNoLossOf(openEarly, "single", func() {
			for i, c := range slow {
				w.Must("publish", c.Publish("", "nowhere", false, false, amqp.Publishing{}))
				time.Sleep(lag / 2)
				if i == 0 {
					defer beginStop(only)()
				}
				time.Sleep(lag / 2)
			}
			close(begin)
		})
	})
}

// lateConn delays each read's result.
type lateConn struct {
	net.Conn
	lag func() time.Duration
}

func (c lateConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	time.Sleep(c.lag())
	return n, err
}

// dialLate connects a client that reacts late to everything that arrives from half a second on.
func (n *Node) dialLate(vhost string, lag time.Duration) (*amqp.Connection, error) {
	since := time.Now().Add(500 * time.Millisecond)
	return amqp.DialConfig(n.AMQPURL()+vhost, amqp.Config{Dial: func(network, address string) (net.Conn, error) {
		conn, err := n.world.Clients.DialContext(context.Background(), network, address)
		return lateConn{conn, func() time.Duration { return min(max(time.Since(since), 0), lag) }}, err
	}})
}

func TestAStopThatEndsAQuorumLeavesClientsThreeSecondsForTheirAnswer(t *testing.T) {
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 10)
		only.holdJob("single")
		late, err := only.dialLate("single", 4*time.Second)
		w.Must("connect", err)
		w.Cleanup(func() { hangUp(late) })
		slowly := func(n *Node, vhost string) (func(string) error, func(), error) {
			return openUnconfirmedOn(n.dialLate(vhost, 2700*time.Millisecond))
		}
		other.wantNoLossOf(slowly, "single", only.Stop)
	})
}

func TestAStopJudgesTheQuorumAgainAfterACrash(t *testing.T) {
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 30)
		crashing := only.Site.without(only, other)[0]
		worker := other.openClient("single")
		worker.declare("classic", "jobs")
		worker.store("jobs", "a job")
		worker.publishWithoutConfirm()
		nextFrom(w, "the job", worker.subscribe("jobs", false)) // it prolongs the stop
		other.wantNoLossBy("", func() {
			defer beginStop(only)()
			time.Sleep(time.Second)
			crashing.Kill()
		})
	})
}

func TestALateStopThatMeetsABrieflySilentVoterClosesNoClient(t *testing.T) {
	Run(t, 1, func(w *World) {
		stopping, kept := startWithOnlyReplica(w, 4)
		silent := stopping.Site.without(stopping, kept)[0]
		stopping.holdJob("")
		client := kept.openClient("")
		client.publishWithoutConfirm()
		awaitStop := beginStop(stopping)
		time.Sleep(1900 * time.Millisecond) // the job's time ends after 2 s
		reconnect := partition(w, []string{silent.Name}, peersOf(silent))
		time.Sleep(1200 * time.Millisecond)
		reconnect()
		awaitStop()
		client.store("jobs", "another job")
	})
}

func TestAStopsRefusalOfClientsLastsUntilTheElection(t *testing.T) {
	// The node notices the lost quorum after three or six seconds. Each seed lets a voter return at another time.
	RunVariants(t, 8, func(w *World) {
		only, other := startWithOnlyReplica(w, 10)
		for _, n := range only.Site.without(only) {
			n.Stop()
		}
		time.Sleep(2*time.Second + time.Duration(w.seed)*500*time.Millisecond)
		other.Start()
		var client *amqp.Connection
		w.Await("the vhost admits a client", func() (err error) {
			client, err = only.dialAMQP("single", nil)
			return err
		})
		defer hangUp(client)
		time.Sleep(2 * noticeTime)
		if client.IsClosed() {
			w.Errorf("the client was admitted, and then closed for lack of a leader")
		}
	})
}

func TestAStopThatEndsAQuorumLetsNewClientsWaitForAQuickRestart(t *testing.T) {
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 10)
		other.openSlowPublisher("single", 2*time.Second) // it prolongs the stop
		var restarting sync.WaitGroup
		defer restarting.Wait()
		restarting.Go(func() {
			only.Stop()
			only.Start()
		})
		time.Sleep(time.Second)
		other.openClient("single").declare("classic", "events")
	})
}
