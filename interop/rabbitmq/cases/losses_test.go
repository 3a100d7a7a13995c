package cases

import "testing"

// This file has cases in which a broker could lose messages without any failure. interop/differential has them in all protocols.

func TestMandatoryPublishWithoutConfirmsPassesAFullQueue(t *testing.T) {
	for _, overflow := range []string{"reject-publish", "reject-publish-dlx"} {
		c := connect(t)
		x := c.exchange("fanout", nil)
		full, sibling := c.queue(table{"x-max-length": 1, "x-overflow": overflow}), c.queue(nil)
		c.bind(full, x, "", nil)
		c.bind(sibling, x, "", nil)
		for _, body := range numbers(1, 3) {
			c.write(c.message(x, "", true, props{}, body))
		}
		c.routed() // a return would come before its replies
		c.wantBodies(sibling, numbers(1, 3)...)
		c.wantBodies(full, "1")
	}
}

func TestAutoAckConsumerThatCancelsAtOnceGetsOrLeavesEachMessage(t *testing.T) {
	c, visitor := connect(t), connect(t)
	bodies := numbers(1, 50)
	q := c.filled(bodies...)
	visitor.call(1, "basic.consume-ok", "basic.consume", q, "t", false, true)
	visitor.send(1, "basic.cancel", "t")
	for e := visitor.next(); e.Name != "basic.cancel-ok"; e = visitor.next() {
		if len(bodies) == 0 || string(e.Body) != bodies[0] {
			t.Fatalf("got %s, want the first of %q", e, bodies)
		}
		bodies = bodies[1:]
	}
	must(t, visitor.Close())
	c.awaitReady(q, uint64(len(bodies)))
	c.wantBodies(q, bodies...)
}
