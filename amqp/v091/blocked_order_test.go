package v091

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/session"
)

// useUpAdmissions leaves the node no room for blocked publishes.
func (g *rig) useUpAdmissions() {
	other := session.NewIntake(g.opts.Flow, 0)
	other.Open("/", "other", nil)
	other.Exempt()
	other.Count(1 << 30)
}

func TestNoSettlementPassesAPublishOfItsConnection(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		g := opened(t, 1, 2, 3)
		var before []int // for each settlement, the number of publishes before it
		publishes := 0
		for range 40 {
			switch channel := uint16(1 + r.IntN(3)); r.IntN(9) {
			case 0:
				g.opts.Flow.SetAll("low on disk")
			case 1:
				g.opts.Flow.SetVhosts(map[string]string{"/": "its standby is behind"})
			case 2:
				g.useUpAdmissions()
			case 3:
				g.opts.Flow.SetVhosts(nil)
				g.clear()
			case 4, 5, 6:
				g.in(published(channel, fmt.Sprintf("<%d>", publishes)))
				publishes++
			default:
				tag := uint64(2*len(before) + 1) // consecutive tags would be merged
				kinds := []wire.Method{
					&wire.BasicAck{DeliveryTag: tag}, &wire.BasicNack{DeliveryTag: tag}, &wire.BasicReject{DeliveryTag: tag},
				}
				g.in(frame(channel, kinds[r.IntN(len(kinds))]))
				before = append(before, publishes)
			}
		}
		g.opts.Flow.SetVhosts(nil)
		g.clear()
		parts := strings.Split(strings.Join(g.commands(), "\n"), "Settle")
		if len(parts) != len(before)+1 {
			t.Fatalf("seed %d: %d of %d settlements were submitted", seed, len(parts)-1, len(before))
		}
		for i, count := range append(before, publishes) {
			earlier := strings.Join(parts[:i+1], "")
			for publish := range count {
				if strings.Count(earlier, fmt.Sprintf("<%d>", publish)) != 1 {
					t.Fatalf("seed %d: settlement %d has passed publish %d", seed, i, publish)
				}
			}
		}
	}
}

func TestACommitOfSettlementsWaitsForThePublishesOfOtherChannels(t *testing.T) {
	g := alarmed(t, 1, 2)
	g.useUpAdmissions()
	g.in(frame(2, &wire.TxSelect{}), published(1, "a"), frame(2, &wire.BasicAck{DeliveryTag: 1}), frame(2, &wire.TxCommit{}))
	g.clear()
	if got := strings.Join(g.commands(), "\n"); !ordered(got, "Publish", "TxCommit") {
		t.Errorf("the commands are %s", got)
	}
}

func TestASettlementAdmitsOnlyTheReceivedPartOfAMessage(t *testing.T) {
	g := alarmed(t, 1, 2)
	g.in(frame(1, &wire.BasicPublish{RoutingKey: []byte("q")}), frame(2, &wire.BasicAck{DeliveryTag: 1}), header(1, 4), bodyOf(1, "rest"))
	if got := g.commands(); contains(got, "Publish") != 0 {
		t.Errorf("during the alarm: %q", got)
	}
	g.clear()
	if got := g.commands(); contains(got, "rest") != 1 {
		t.Errorf("after the alarm: %q", got)
	}
}

func TestAChannelThatFailsWithBlockedPublishesTakesLaterSettlementsAlong(t *testing.T) {
	g := alarmed(t, 1, 2)
	g.useUpAdmissions()
	g.in(published(1, "a"), frame(2, &wire.BasicAck{DeliveryTag: 1}))
	g.recv.shared.failed.add(1)
	if got := strings.Join(g.in(frame(1, &wire.ChannelCloseOk{})), "\n"); !ordered(got, unblockedFrame, "ConnectionClose ReplyCode=320") {
		t.Errorf("the client got %s", got)
	}
	g.clear()
	if got := g.commands(); contains(got, "Settle") != 0 {
		t.Errorf("the commands are %q", got)
	}
}
