//go:build interop

package page

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestSingleMessagesAreRemovedMovedCancelledAndReleased(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	post := func(path, body string) {
		if _, err := node.Do(t.Context(), "POST", path, strings.NewReader(body)); err != nil {
			t.Fatal(err)
		}
	}
	post("/api/definitions/%2F", `{"queues":[{"name":"orders"},{"name":"parked","arguments":{"x-max-length":1}}],
		"exchanges":[{"name":"later","type":"x-delayed-message","arguments":{"x-delayed-type":"fanout"}}],
		"bindings":[{"source":"later","destination":"orders","destination_type":"queue"}]}`)
	for i := range 12 {
		for _, exchange := range []string{"amq.default", "later"} {
			post("/api/exchanges/%2F/"+exchange+"/publish", fmt.Sprintf(`{"routing_key":"orders","payload":"invoice %02d",
				"properties":{"message_id":"order-%d","headers":{"x-delay":3600000}}}`, i, i%4))
		}
	}
	b := open(t, "http://"+node.Admin)
	b.logIn("guest", "guest")
	b.visit("queues/%2F/orders")
	b.press("invoice 00", "Remove")
	b.shows("This removes 1 message", "order-0")
	b.check("repair-remove", oneAppearance(2))
	b.confirm()
	b.shows("1–10 of 11")
	b.do(chromedp.SendKeys(chromedp.CSS(`input[name=value]`), "order-1"))
	b.check("repair-queue", appearances)
	b.press("", "Move matches")
	b.shows("This moves 3 messages")
	b.fill("to", "parked")
	b.refused("1 of 3 messages moved. Reason: the destination queue is full")
	b.check("repair-part", oneAppearance(0))

	b.visit("exchanges/%2F/later")
	b.follow("not yet routed")
	b.shows("invoice 11")
	b.check("delayed", appearances)
	b.press("invoice 11", "Release")
	b.shows("This releases 1 message")
	b.confirm()
	b.press("", "Cancel all matches")
	b.shows("This cancels 11 messages", "and 6 more")
	b.confirm()
	b.shows("Messages cancelled")

	b.visit("messages/%2F?id=order-3&outcome=waiting")
	b.press("", "Remove")
	b.shows("This removes 1 message")
	b.check("repair-search", oneAppearance(2))
	b.confirm()
	b.shows("Messages removed")
}
