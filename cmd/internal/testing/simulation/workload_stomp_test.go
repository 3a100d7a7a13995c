package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

const (
	stompDestination = "/queue/" + sessionQueue
	// stompTimeout is how long a client waits for a frame before it tries the next node.
	stompTimeout = 4 * time.Second
)

// stompSessions are a STOMP publisher and consumer with named sessions. Every message must be
// enqueued once and arrive in order. It may come again only as a redelivery.
type stompSessions struct {
	world *World
	vhost api.Vhost

	confirmed, received atomic.Uint64
	acknowledged        uint64 // messages whose ACK has a receipt; belongs to the consumer
	stopPublisher       func()
	stopConsumer        func()
}

// STOMPSessions is the workload of STOMP clients that resume their sessions by x-session-id.
func STOMPSessions(w *World) Clients {
	s := &stompSessions{world: w, vhost: addVhost(w, "stomp", placementRule{}, api.NewVhost{})}
	s.stopPublisher = s.start("publisher", s.publish)
	s.stopConsumer = s.start("consumer", s.consume)
	return s
}

// start runs a client, and connects it to the next node whenever its connection ends. It leaves a site only if a node has not
// served it, because a wait at each node of a standby could keep the consumer behind the publisher for ever.
func (s *stompSessions) start(name string, client func(*stomptest.Client, *rand.Rand) error) (stop func()) {
	w := s.world
	nodes, random := w.Nodes(), w.Random("STOMP "+name)
	var serving *Site // that of the last attempt, if it has logged in
	connect := func(ctx context.Context, n *Node) error {
		serving = nil
		ctx, disconnect := context.WithCancel(ctx)
		defer disconnect()
		conn, err := configUntil(ctx, w).Dial("tcp", n.Name+stompPort)
		if err != nil {
			return nil
		}
		c := withTimeout(stomptest.On(conn))
		exists := s.received.Load() > 0
		reply, err := c.Connect("login:"+user, "passcode:"+password, "host:"+s.vhost.Name, "x-session-id:"+name, "x-session-expiry:86400")
		if err != nil {
			return nil
		}
		if exists && reply.Headers["x-session-state"] == "new" {
			w.Errorf("%s has forgotten the session of the STOMP %s", n.Name, name)
		}
		serving = n.Site
		return client(c, random)
	}
	return runUntilStopped(w, func(ctx context.Context) {
		for i := random.IntN(len(nodes)); ctx.Err() == nil; i++ {
			n := nodes[i%len(nodes)]
			if serving != nil && n.Site != serving {
				continue
			}
			if err := connect(ctx, n); err != nil {
				w.Eventf("the STOMP %s has lost %s: %v", name, n.Name, err)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// withTimeout gives the broker stompTimeout for its next frames.
func withTimeout(c *stomptest.Client) *stomptest.Client {
	_ = c.SetReadDeadline(time.Now().Add(stompTimeout))
	return c
}

// publish sends bursts, some in a transaction. Now and then it leaves without reading the receipts.
func (s *stompSessions) publish(c *stomptest.Client, random *rand.Rand) error {
	for {
		count := 1 + random.Uint64N(burstMax)
		if err := c.Post(stompBurst(s.confirmed.Load(), count, random.IntN(3) == 0)...); err != nil || random.IntN(20) == 0 {
			return err
		}
		for range count {
			receipt, err := withTimeout(c).Reply()
			if err != nil {
				return err
			}
			if want := fmt.Sprint(s.confirmed.Add(1) - 1); receipt.Headers["receipt-id"] != want {
				s.world.Errorf("the STOMP publisher expects the receipt %s, and gets %v", want, receipt)
			}
		}
		time.Sleep(Between(random, 0, time.Second))
	}
}

func stompBurst(first, count uint64, transacted bool) (frames []stomptest.Frame) {
	for number := first; number < first+count; number++ {
		id := fmt.Sprint(number)
		frames = append(frames, stomptest.Send(stompDestination, string(numberedBody(number)), "receipt:"+id, "x-dedup-id:"+id))
	}
	if transacted {
		frames = append(slices.Insert(frames, 0, stomptest.New("BEGIN")), stomptest.New("COMMIT"))
		for _, f := range frames {
			f.Headers["transaction"] = "t"
		}
	}
	return frames
}

// consume checks and acknowledges messages. Now and then it leaves instead of acknowledging.
func (s *stompSessions) consume(c *stomptest.Client, random *rand.Rand) error {
	err := c.Do(stomptest.New("SUBSCRIBE", "id:s", "destination:"+stompDestination, "ack:client", "prefetch-count:3"))
	for err == nil {
		var m stomptest.Frame
		if m, err = withTimeout(c).Message(); err != nil {
			break
		}
		number := s.check(m)
		if random.IntN(50) == 0 {
			break
		}
		err = withTimeout(c).Do(stomptest.New("ACK", "id:"+m.Headers["ack"]))
		if err == nil && !twoSites(s.world) { // acknowledgements do not wait for a standby
			s.acknowledged = number + 1
		}
	}
	return err
}

// check examines a delivery, and returns its number.
func (s *stompSessions) check(m stomptest.Frame) uint64 {
	number, _ := strconv.ParseUint(m.Headers["receipt"], 10, 64)
	switch want := s.received.Load(); {
	case m.Body != string(numberedBody(number)):
		s.world.Errorf("the STOMP message %d is damaged", number)
	case number == want:
		s.received.Add(1)
	case number > want || number < s.acknowledged || m.Headers["redelivered"] != "true":
		s.world.Errorf("the STOMP consumer expects message %d, and gets %v", want, m.Headers)
	}
	return number
}

// Groups returns the data groups that these clients need, or nil for all.
func (s *stompSessions) Groups() []uint64 { return s.world.groupsNeededBy(s.vhost) }

// AwaitProgress implements Clients.
func (s *stompSessions) AwaitProgress() { s.awaitReceived(s.confirmed.Load() + burstMax + 1) }

func (s *stompSessions) awaitReceived(count uint64) {
	s.world.Await("the STOMP sessions make progress", func() error {
		if received := s.received.Load(); received < count {
			return fmt.Errorf("%d of %d messages have arrived, and %d were confirmed", received, count, s.confirmed.Load())
		}
		return nil
	})
}

// Finish implements Clients.
func (s *stompSessions) Finish() {
	s.stopPublisher()
	s.awaitReceived(s.confirmed.Load())
	awaitEmptySessionQueue(s.world, s.vhost)
	s.stopConsumer()
}
