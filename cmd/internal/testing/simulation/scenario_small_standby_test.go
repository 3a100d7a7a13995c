package simulation

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestAStandbyWithASmallerDiskCanBePromotedAndDrained(t *testing.T) {
	RunVariants(t, 2, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1)
		small := p.standby.Nodes[0]
		small.diskBytes = limitedBytes
		primary := p.startHealthy().primary.contact()
		c := primary.openClient("")
		c.declare("quorum", "backlog")
		atOnce := w.seed%2 == 0
		heal := func() {}
		if atOnce {
			heal = p.cutLink()
		}
		body := make([]byte, 200<<10)
		random := w.Random("bodies")
		for i := range body {
			body[i] = byte(random.Uint32())
		}
		warned := atOnce
		for range 5 * limitedBytes / 4 / len(body) {
			c.store("backlog", string(body))
			time.Sleep(time.Second)
			warned = warned || strings.Contains(mustGet[api.Status](primary, "/api/status").Summary, "Disk space is running out")
		}
		heal()
		time.Sleep(faultDetection)
		if answer := mustGet[api.Protection](primary, protectionPath); answer.Protected || !warned {
			w.Errorf("the primary says %q; it has warned before: %v", answer.Summary, warned)
		}
		primary.Kill()
		small.mustSubmit(http.MethodPost, forcedPromotionPath, "")
		c = small.openClient("")
		q, err := c.QueueDeclarePassive("backlog", true, false, false, false, nil)
		w.Must("count the messages", err)
		if q.Messages < limitedBytes/2/len(body) {
			w.Errorf("the standby has only %d messages", q.Messages)
		}
		deliveries := c.subscribe("backlog", false)
		for range q.Messages {
			w.Must("acknowledge", nextFrom(w, "a message", deliveries).Ack(false))
		}
		small.storeWork(1)
	})
}
