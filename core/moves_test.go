package core_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Messages are moved at random between queues with dead-lettering, priorities, length limits or
// pauses, while a client gets, acknowledges and rejects them. Each must be in exactly one queue
// until it is acknowledged, or rejected in a queue without dead-lettering.
func TestAMovedMessageExistsExactlyOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := coretest.New(t)
		d.Audit = (*core.Machine).Audit
		queues := []string{"plain", "deadly", "ranked", "small"}
		dead := []any{"x-dead-letter-exchange", "", "x-dead-letter-routing-key", "plain"}
		d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
		d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{Ref: ref, Name: "plain"},
			&entry.QueueDeclare{Ref: ref, Name: "deadly", Arguments: table(append(dead, "x-message-ttl", int32(500))...)},
			&entry.QueueDeclare{Ref: ref, Name: "ranked", Arguments: table(append(dead, "x-queue-type", "quorum")...)},
			&entry.QueueDeclare{Ref: ref, Name: "small", Arguments: table("x-max-length", int32(3), "x-overflow", "reject-publish")})
		there := map[message.Loc]bool{}
		queue := rapid.SampledFrom(queues)
		for range rapid.IntRange(1, 25).Draw(t, "steps") {
			switch rapid.IntRange(0, 6).Draw(t, "do") {
			case 0, 1:
				for range rapid.IntRange(1, 8).Draw(t, "messages") {
					p := message.Properties{Set: message.PropPriority, Priority: uint8(rapid.IntRange(0, 6).Draw(t, "priority"))}
					to := queue.Draw(t, "to")
					if to == "small" {
						continue // the full queue would reject it
					}
					d.Batch(1, &entry.Publish{Ref: ref, Record: coretest.RecordWith(&p, "", to, "x")})
					for _, x := range core.Copies(d.Machine) {
						there[x.Loc] = true
					}
				}
			case 2, 3:
				from, to := queue.Draw(t, "from"), queue.Draw(t, "to")
				if from == to {
					continue
				}
				some := d.Moves("/", from, to, func(*core.MessageInfo) bool { return rapid.Bool().Draw(t, "this one") })
				d.Batch(1, &entry.Move{Ref: ref, Queue: from, To: to, Messages: some})
				d.Batch(1, &entry.Move{Ref: ref, Queue: from, To: to, Messages: some}) // a repeated move must change nothing
			case 4:
				d.Batch(1, &entry.Get{Ref: ref, Queue: queue.Draw(t, "from")})
				look, _ := core.LookAt(d.Machine, 1, ref.Channel)
				if len(look.Tags) == 0 {
					continue
				}
				was := core.Copies(d.Machine)
				tag := rapid.SampledFrom(look.Tags).Draw(t, "tag")
				outcome := rapid.SampledFrom([]entry.Outcome{entry.Accepted, entry.Rejected,
					entry.Released, entry.Modified}).Draw(t, "outcome")
				for at, x := range was {
					name := core.QueueLooks(d.Machine)[[2]uint32{at.Vhost, at.Queue}].Name
					if x.Place == core.CopyInFlight && x.Tag == tag &&
						(outcome == entry.Accepted || (outcome == entry.Rejected && (name == "plain" || name == "small"))) {
						delete(there, x.Loc)
					}
				}
				d.Batch(1, &entry.Settle{Ref: ref, Outcome: outcome, First: tag, Last: tag})
			case 5:
				d.Batch(1, &entry.QueuePause{Ref: ref, Name: queue.Draw(t, "name"), Paused: rapid.Bool().Draw(t, "pause")})
				d.Restart()
			case 6:
				d.Stamp += 300
				for due := d.Machine.NextDeadline(); due != 0 && due <= d.Stamp; due = d.Machine.NextDeadline() {
					d.Control(&entry.Tick{})
				}
			}
			times := map[message.Loc]int{}
			for _, x := range core.Copies(d.Machine) {
				times[x.Loc]++
			}
			for loc := range there {
				if times[loc] != 1 {
					t.Fatalf("the message of entry %d is there %d times", loc.Index(), times[loc])
				}
			}
			if len(times) != len(there) {
				t.Fatalf("%d messages are there, want %d", len(times), len(there))
			}
		}
	})
}
