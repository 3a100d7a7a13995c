package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/replay"
)

// previewingGroup is a group in which no step changes anything.
type previewingGroup struct {
	fakeGroup
	changes bool   // a step would change something after all
	basis   uint64 // of every answer
}

func (g *previewingGroup) Preview(core.PreviewRequest) core.Preview {
	return core.Preview{Supported: true, OK: !g.changes, Basis: g.basis, Counts: [][2]uint32{{3, 1}, {4, 2}}}
}

// earlyClient is a client that was admitted early, and whose attach is submitted but not applied.
type earlyClient struct {
	*Session
	broker   *Broker
	log      previewingGroup
	received fakeEndpoint
}

func admitEarly(t *testing.T) *earlyClient {
	c := new(earlyClient)
	c.broker = New(Options{
		Node:      7,
		VhostHome: func(string) (Home, bool) { return Home{Group: 1}, true },
	})
	c.broker.AddGroup(1, &c.log, &c.log)
	c.broker.Registered(1, 1)
	var err error
	if c.Session, err = c.broker.Connect(t.Context(), Attach{Vhost: "/", User: "u"}, &c.received); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * recordDelay)
	return c
}

// apply dispatches an event of the client's session, whose final id is 11.
func (c *earlyClient) apply(e Event) {
	e.Session = 11
	e.Epoch = 1
	e.Node = 7
	c.broker.Dispatch(1, &core.Effects{List: []Event{e}})
	synctest.Wait()
}

func (c *earlyClient) applyAttach() {
	c.apply(Event{Kind: core.EffectAttached, Request: c.early.request})
}

func (c *earlyClient) send(t *testing.T, commands ...entry.Addressed) {
	for _, cmd := range commands {
		c.Do(cmd)
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
}

func TestASessionThatIsExpelledBeforeItHasItsIDIsDetached(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		c := admitEarly(t)
		visits := 0
		c.broker.eachSession(func(s *Session) {
			visits++
			s.group.whileAttached(s, func() { s.group.expel(s, &Error{}) })
			synctest.Wait()
			c.applyAttach()
		})
		if detach, ok := c.log.last().(*entry.Revoked); !ok || detach.Session != 11 || visits != 1 {
			t.Errorf("after %d visits, the last command is %#v", visits, c.log.last())
		}
	})
}

func TestTheReplyToAnOpenDoesNotReleaseALaterClose(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		c := admitEarly(t)
		c.applyAttach()
		ref := entry.Ref{Channel: 1}
		c.send(t, &entry.ChannelOpen{Ref: ref}, &entry.QueuePurge{Ref: ref, Name: "q"})
		c.send(t, &entry.ChannelClose{Ref: ref, Reply: true})
		c.apply(Event{Kind: core.EffectReply, Command: entry.KindChannelOpen, Channel: 1})
		if len(c.received.events) != 1 {
			t.Errorf("the client got %+v before its purge was applied", c.received.events)
		}
	})
}

func TestASessionOnWhichOthersDependDoesNotCloseEarly(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		c := admitEarly(t)
		c.applyAttach()
		if id := c.Attachment().Session; id != 11 || c.closeEarly(time.Now().Add(time.Second)) {
			t.Errorf("session %d has closed early", id)
		}
	})
}
