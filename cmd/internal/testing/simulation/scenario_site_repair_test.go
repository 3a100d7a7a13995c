package simulation

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

func TestEachSiteRepairsItsMessagesFromTheOther(t *testing.T) {
	type damage struct {
		site int
		dir  string
	}
	cases := map[string]damage{}
	for site, role := range []string{"primary", "standby"} {
		for _, dir := range []string{datadir.LogDir, datadir.StoreDir, datadir.StreamsDir} {
			cases[role+"-"+dir] = damage{site, dir}
		}
	}
	runCases(t, cases, func(w *World, d damage) {
		p := addLinkedSites(w, oneOrThree(w), oneOrThree(w), 1).startHealthy()
		bodies := []string{stockBody(0), stockBody(1), stockBody(2), stockBody(3) + strings.Repeat("large", 600_000)}
		c := p.primary.contact().openClient("")
		for _, kind := range []string{"quorum", "stream"} {
			c.declare(kind, kind)
			for _, body := range bodies {
				c.store(kind, body)
			}
		}
		hangUp(c.conn)
		p.awaitCaughtUp()
		struck := w.Sites[d.site]
		for _, n := range struck.Nodes {
			if d.dir == datadir.StoreDir {
				n.evacuate(1)
			}
			n.damageBody(d.dir, bodies[1][20:60], bodies[3][20:60])
		}
		if struck == p.primary && d.dir == datadir.StreamsDir { // a reader finds the damage before any problem is reported
			time.Sleep(10 * time.Second)
			wantBodies(struck.contact().openClient(""), "stream", bodies)
		}
		time.Sleep(damageDetection)
		for _, n := range struck.Nodes {
			n.awaitText("/api/problems", "Damaged files were repaired on "+memberName(n))
		}
		if struck == p.standby {
			struck.contact().awaitSubmit(http.MethodPost, "/api/link/switchover", "{}")
		}
		w.Sites[1-d.site].killNodes()
		c = struck.contact().openClient("")
		wantBodies(c, "quorum", bodies)
		wantBodies(c, "stream", bodies)
	})
}

func wantBodies(c scriptedClient, kind string, bodies []string) {
	arguments := map[string]amqp.Table{"stream": {"x-stream-offset": "first"}}[kind]
	deliveries, err := c.Consume(kind, "", false, false, false, false, arguments)
	c.world.Must("consume "+kind, err)
	for i, body := range bodies {
		if got := nextFrom(c.world, fmt.Sprint("message ", i), deliveries).Body; string(got) != body {
			c.world.Errorf("message %d of the %s queue differs, and has %d bytes", i, kind, len(got))
		}
	}
}
