package session

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/replay"
)

// submission is one call of a Submitter.
type submission struct {
	commands []entry.Command
	relaxed  bool
}

// slowGroup is a real state machine whose log applies submissions only when the test asks for it.
type slowGroup struct {
	fakeGroup
	driver *coretest.Driver
	broker *Broker

	mu        sync.Mutex // guards the fields below, and the driver
	waiting   []submission
	published map[uint16]int // the applied publishes, by channel
}

func (g *slowGroup) Submit(b []byte, n int) error      { return g.queue(b, n, false) }
func (g *slowGroup) SubmitLater(b []byte, n int) error { return g.queue(b, n, false) }

func (g *slowGroup) SubmitRelaxed(b []byte, n int, _ bool) error { return g.queue(b, n, true) }

func (g *slowGroup) SubmitJoined(pieces [][]byte, n int) error {
	return g.queue(slices.Concat(pieces...), n, false)
}

func (g *slowGroup) queue(b []byte, n int, relaxed bool) error {
	var decoded fakeGroup
	err := decoded.Submit(b, n)
	g.mu.Lock()
	defer g.mu.Unlock()
	if n > 0 {
		g.waiting = append(g.waiting, submission{decoded.commands, relaxed})
	}
	return err
}

func (g *slowGroup) Preview(q core.PreviewRequest) core.Preview {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.driver.Machine.Preview(q)
}

// applyNext applies the oldest submission, if there is one. A relaxed one may be lost with the power,
// so it must not confirm a message.
func (g *slowGroup) applyNext(t *testing.T) {
	g.mu.Lock()
	if len(g.waiting) == 0 {
		g.mu.Unlock()
		return
	}
	next := g.waiting[0]
	g.waiting = g.waiting[1:]
	effects := g.driver.Batch(1, next.commands...)
	for _, cmd := range next.commands {
		if p, ok := cmd.(*entry.Publish); ok {
			g.published[p.Channel]++
		}
	}
	g.mu.Unlock()
	for _, e := range effects {
		if next.relaxed && e.Kind == core.EffectConfirmed {
			t.Fatalf("a publish on channel %d is confirmed without a sync", e.Channel)
		}
	}
	g.broker.Dispatch(1, &core.Effects{List: effects})
}

// randomClient sends random steps on two channels, without waiting for replies.
type randomClient struct {
	fakeEndpoint
	t         *testing.T
	rng       *rand.Rand
	group     *slowGroup
	session   *Session
	open      map[uint16]bool
	published map[uint16]int   // the publishes sent, by channel
	awaited   map[uint16][]int // for each awaited reply of a channel, the publishes sent before its request
}

func newRandomClient(t *testing.T, rng *rand.Rand) *randomClient {
	g := &slowGroup{driver: coretest.New(t), published: map[uint16]int{}}
	g.driver.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
	g.broker = New(Options{
		Node:      1,
		VhostHome: func(string) (Home, bool) { return Home{Group: 1, ID: "v1"}, true },
	})
	g.broker.AddGroup(1, g, g)
	g.broker.Registered(1, 1)
	c := &randomClient{t: t, rng: rng, group: g, open: map[uint16]bool{}, published: map[uint16]int{}, awaited: map[uint16][]int{}}
	var err error
	if c.session, err = g.broker.Connect(t.Context(), Attach{Vhost: "/", User: "u"}, c); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * recordDelay)
	synctest.Wait()
	g.applyNext(t)
	return c
}

// Events checks that no reply overtakes an earlier publish of its channel.
func (c *randomClient) Events(events []Event) {
	c.group.mu.Lock()
	defer c.group.mu.Unlock()
	for _, e := range events {
		switch due := c.awaited[e.Channel]; {
		case e.Kind == core.EffectConfirmed:
		case e.Kind != core.EffectReply || len(due) == 0:
			c.t.Errorf("unexpected event %+v", e)
		default:
			if applied := c.group.published[e.Channel]; applied < due[0] {
				c.t.Errorf("channel %d got the reply to %v with %d of %d earlier publishes applied", e.Channel, e.Command, applied, due[0])
			}
			c.awaited[e.Channel] = due[1:]
		}
	}
}

// step sends one publish or request.
func (c *randomClient) step() {
	channel := uint16(1 + c.rng.IntN(2))
	ref := entry.Ref{Channel: channel}
	requests := []entry.Addressed{
		&entry.ChannelClose{Ref: ref, Reply: true},
		&entry.ConfirmSelect{Ref: ref},
		&entry.Qos{Ref: ref, Prefetch: 5},
		&entry.QueueDeclare{Ref: ref, Name: "q"},
	}
	n := c.rng.IntN(2 * len(requests))
	if c.open[channel] && n >= len(requests) {
		c.published[channel]++
		c.session.Publish(channel, false, false, &message.Record{Properties: []byte{0, 0}, Body: []byte("body")})
		return
	}
	var request entry.Addressed = &entry.ChannelOpen{Ref: ref}
	if c.open[channel] {
		request = requests[n]
	}
	c.open[channel] = request.Kind() != entry.KindChannelClose
	c.awaited[channel] = append(c.awaited[channel], c.published[channel])
	c.session.Do(request)
}

// close closes the session while the log continues, and checks that every publish is applied by then.
func (c *randomClient) close() {
	closed := make(chan error, 1)
	go func() { closed <- c.session.Close() }()
	for synctest.Wait(); len(closed) == 0; synctest.Wait() {
		c.group.applyNext(c.t)
		time.Sleep(time.Millisecond)
	}
	if err := <-closed; err != nil {
		c.t.Fatal(err)
	}
	for channel, n := range c.published {
		if applied := c.group.published[channel]; applied != n {
			c.t.Errorf("the session has closed with %d of %d publishes of channel %d applied", applied, n, channel)
		}
	}
}

func TestRepliesFollowEarlierPublishesAndConfirmsFollowASync(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	for run := 0; run < 40 && !t.Failed(); run++ {
		replay.Test(t, func(t *testing.T) {
			c := newRandomClient(t, rng)
			for range 30 {
				for range 1 + rng.IntN(2) {
					c.step()
				}
				if err := c.session.Flush(); err != nil {
					t.Fatal(err)
				}
				for range rng.IntN(3) {
					c.group.applyNext(t)
				}
			}
			c.close()
		})
	}
}
