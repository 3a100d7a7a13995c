package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The former primary of a failover has another message at the offset that the new one assigns next.
func TestStreamOffsetsJumpOnlyAfterAPossibleLoss(t *testing.T) {
	const jump = 1 << 40
	runCases(t, map[string]string{"sync": "sync", "bounded": "bounded"}, func(w *World, mode string) {
		p := startWitnessedSites(w, oneOrThree(w))
		p.primary.contact().awaitSubmit(http.MethodPut, linkPolicyPath, linkPolicy(`{"link-confirm":"`+mode+`"}`))
		c := p.primary.contact().openClient("")
		c.declare("stream", "events")
		c.store("events", "first")
		time.Sleep(2 * time.Second)
		heal := p.isolatePrimary()
		c.send("events", "unreplicated")
		c.send("events", "unreplicated too")
		p.Await("the standby takes over", p.standby.contact().admitsClient)
		p.standby.contact().openClient("").store("events", "second")
		heal()
		p = p.awaitRejoin()
		p.standby.contact().awaitSubmit(http.MethodPost, "/api/link/switchover", "{}")
		p.awaitRejoin()
		p.standby.contact().openClient("").store("events", "third")
		next := map[string]int64{"sync": 1, "bounded": 1 + jump}[mode]
		want := []string{"0 first", fmt.Sprint(next, " second"), fmt.Sprint(next+1, " third")}
		for _, n := range p.standby.Nodes {
			deliveries, err := n.openClient("").Consume("events", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
			w.Must("read the stream", err)
			var got []string
			for range want {
				d := nextFrom(w, "a message of the stream", deliveries)
				got = append(got, fmt.Sprint(d.Headers["x-stream-offset"], " ", string(d.Body)))
			}
			if !slices.Equal(got, want) {
				w.Errorf("%s delivers %q, want %q", n.Name, got, want)
			}
		}
	})
}
