package simulation

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// describeStream lists what a move must keep of the default vhost's stream: each message with its offset, arrival time
// and name, and the positions.
func (n *Node) describeStream() (lines []string) {
	n.world.Await("the vhost admits clients", n.admitsClient)
	group := mustGet[api.Vhost](n, "/api/vhosts/%2F").Group
	set := n.process.started.Load().Groups()
	var number, first uint64
	var lineage core.Lineage
	set.View(group, func(m *core.View) {
		number, first, _ = m.StreamSince("/", streamName, 1)
		lineage, _ = m.Lineage("/", number)
		for _, p := range m.Positions("/", streamName) {
			lines = append(lines, fmt.Sprint(p.Name, " at ", p.Offset))
		}
	})
	r := set.Replica(group).State.Read(number, first, 0)
	defer r.Close()
	for {
		list, err := r.Next(1)
		n.world.Must("read the stream", err)
		if len(list) == 0 {
			return lines
		}
		lines = append(lines, fmt.Sprintf("%s %d %x", lineage.Origin(list[0].Offset), r.Stamp(), sha256.Sum256(list[0].Record)))
	}
}

func TestAStreamMovesWithItsMessagesAndPositions(t *testing.T) {
	cases := map[string][]string{"undisturbed": {api.VhostMoveDone, ""}, "cancel": {api.VhostMovePausing, "cancel"}}
	for _, step := range []string{api.VhostMoveCopying, api.VhostMovePausing, api.VhostMoveSwitching, api.VhostMoveDone} {
		for _, fault := range []string{"crash", "failover"} {
			cases[fault+" while "+step] = []string{step, fault}
		}
	}
	runCases(t, cases, func(w *World, c []string) {
		p := addLinkedSites(w, 1, 1, 2).withMemoryStore().start().protect()
		n, random := p.primary.contact(), w.Random(strings.Join(c, " "))
		p.primary.createVhost("other", "{}") // in group 2, so that the stream gets another number there
		n.storeBacklog()                     // its unacknowledged message prolongs the pause
		client := n.openClient("")
		client.declareWith(streamName, amqp.Table{"x-queue-type": "stream", "x-stream-max-segment-size-bytes": 200_000})
		sizes := []int{1, 0, 300_000, 10, 5 << 20, 600_000, 20, 30}
		for i, size := range sizes {
			client.store(streamName, strings.Repeat(fmt.Sprint(i, "-+"), size/3+1))
			time.Sleep(Between(random, 0, time.Second))
		}
		w.Must("limit the reader", client.Qos(1, 0, false))
		w.Must("acknowledge", nextFrom(w, "the first message", client.readAs("worker", nil)).Ack(false))
		time.Sleep(reportTime)
		hangUp(client.conn)
		want := n.describeStream()
		if len(want) != len(sizes)+1 || want[0] != "worker at 1" {
			w.Errorf("the stream begins as %q", want)
		}

		n.mustSubmit(http.MethodPost, defaultMovePath, toSecondGroup)
		n.awaitMoveStep(c[0])
		end := api.VhostMoveDone
		switch c[1] {
		case "cancel":
			n.mustSubmit(http.MethodDelete, defaultMovePath, "")
			end = api.VhostMoveCancelled
		case "crash", "failover":
			time.Sleep(Between(random, 0, time.Second>>random.IntN(10)))
			n.Crash()
			if c[1] == "failover" {
				n = p.standby.contact()
			}
			n.Start()
		}
		n.awaitText(defaultMovePath, end)
		if got := n.describeStream(); !slices.Equal(got, want) {
			w.Errorf("the stream has %q, and had %q", got, want)
		}
		n.openClient("").store(streamName, "next")
		if got := n.describeStream(); len(got) != len(want)+1 {
			w.Errorf("after one more message, the stream has %q", got)
		}
	})
}
