package v10

import "testing"

func TestSentDeliveriesTakeNoMemoryWhileOthersWait(t *testing.T) {
	g := newRig(t)
	x := g.sender.sessions[0]
	x.window = 0
	events := deliveries10(g, 3, 16)
	_ = g.Send(events, nil)
	for range 20000 {
		x.window = 1
		_ = g.Send(events[:1], nil)
	}
	if len(x.waiting)-x.first != 3 || cap(x.waiting) > 5000 {
		t.Errorf("%d wait, in memory for %d", len(x.waiting)-x.first, cap(x.waiting))
	}
}

func TestRecordsBehindAClosedWindowAreBounded(t *testing.T) {
	g := newRig(t)
	g.sender.sessions[0].window = 0
	for range 100 {
		_ = g.Send(deliveries10(g, 10, 10000), nil)
	}
	if g.held > heldBytes || g.held < heldBytes/2 {
		t.Errorf("%d octets are held", g.held)
	}
	held := 0
	for _, h := range g.sender.sessions[0].waiting {
		held += len(h.Record)
	}
	if held != g.held {
		t.Errorf("%d octets are held, and %d counted", held, g.held)
	}
	g.silence(g.sender.links[g.consumer.channel])
	if g.held != 0 {
		t.Errorf("%d octets are held for a link that has ended", g.held)
	}
}
