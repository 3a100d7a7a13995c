//go:build interop

package page

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// retain publishes a retained message to each topic, in MQTT 3.1.1. A packet must have less than 128
// bytes.
func retain(t *testing.T, address, payload string, topics ...string) {
	t.Helper()
	nc, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	packets := []byte("\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00")
	for i, topic := range topics {
		packets = append(packets, 0x33, byte(4+len(topic)+len(payload)), 0, byte(len(topic)))
		packets = append(append(append(packets, topic...), 0, byte(i+1)), payload...)
	}
	if _, err = nc.Write(packets); err == nil {
		_, err = io.ReadFull(nc, make([]byte, 4+4*len(topics)))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestRetainedMessagesAreFoundShownAndDeleted(t *testing.T) {
	node := harness.Start(t, harness.Options{FrontEnds: true}).Node(1)
	topics := []string{nasty, "a/" + strings.Repeat("long", 20), "a/\x1b[2J"}
	for i := range 60 {
		topics = append(topics, fmt.Sprintf("site/%02d/state", i))
	}
	retain(t, node.MQTT, "payload "+nasty, topics...)
	b := open(t, "http://"+node.Admin)
	b.logIn("guest", "guest")
	b.shows("63 retained")
	b.check("overview-retained", appearances)
	b.follow("63 retained")
	b.shows("63 retained messages", nasty, "a/␛[2J", "site/46/state")
	b.follow(nasty)
	b.shows("payload " + nasty)
	b.check("retained", appearances)
	b.follow("Next")
	b.press("site/59/state", "Delete")
	b.confirm()
	b.shows("62 retained messages")

	b.do(chromedp.SendKeys(chromedp.CSS(`input[name=filter]`), "site/+/state"+kb.Enter))
	b.press("", "Delete all matches")
	b.shows("deletes 59 retained messages")
	b.check("retained-delete", oneAppearance(2))
	b.confirm()
	b.shows("59 messages deleted", "has 3 retained messages")

	b.visit("retained/%2F?filter=a%23")
	b.shows("a wildcard must be a whole level")
	b.visit("retained")
	b.press("", "Delete all")
	b.fill("confirm", "wrong")
	b.refused("does not match")
	b.fill("confirm", "/")
	b.confirm()
	b.shows("3 messages deleted", "has 0 retained messages")
}
