package simulation

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// auditHistory fails the run for each queue with a copy whose end in the message history contradicts what the clients have
// received. It follows audit, and counts the ends.
func (a *accounting) auditHistory() map[string]int {
	history := a.readHistory()
	counts := map[string]int{}
	for _, q := range a.queues {
		for _, m := range a.messages {
			c, found := trackedCopy{m, q}, history[m.name]
			if m.key != q.key {
				continue
			}
			end, lost := endIn(&found, q.name), slices.Contains(found.Destinations, q.name)
			counts[end]++
			if !a.agrees(c, &found, end, lost) {
				a.world.Errorf("queue %s: the history has %q (lost: %v) for a copy that was %s: %s\n%s",
					q.name, end, lost, a.outcomeOf(c), a.story(c), eventsText(&found))
				break
			}
		}
	}
	return counts
}

// readHistory returns the timeline of each message, by its name.
func (a *accounting) readHistory() map[string]api.FoundMessage {
	history := map[string]api.FoundMessage{}
	for after := ""; ; {
		page := mustGet[api.MessageHistory](a.nodes[0], "/api/message-history/%2F?bodies=true&destinations=true&limit=500"+after)
		if len(page.Gaps) > 0 {
			a.world.Errorf("the history has the gaps %q", page.Gaps)
		}
		for _, found := range page.Messages {
			if found.Message != nil { // a publish may have broken off
				history[strings.TrimLeft(found.Message.Payload, ".")] = found
			}
		}
		if after = "&after=" + page.Next; page.Next == "" {
			return history
		}
	}
}

// noEvent is the end of a copy that never was.
const noEvent = "no event"

// endIn returns the kind of a message's last event in a queue.
func endIn(found *api.FoundMessage, queue string) string {
	end := noEvent
	for _, e := range slices.Concat(found.Events, found.Now) {
		if e.Queue == queue {
			end = e.Kind
		}
	}
	return end
}

// agrees reports whether the clients' side allows a copy's end in the history. lost says that republishing would return it.
func (a *accounting) agrees(c trackedCopy, found *api.FoundMessage, end string, lost bool) bool {
	m, q := c.message, c.queue
	seen := a.sightings[c]
	written := slices.ContainsFunc(seen, func(s sighting) bool { return !s.to.mustAcknowledge(m) })
	consumed := written || (len(seen) > 0 && a.acknowledged[c])
	emptied := m.sent <= q.emptied
	switch end {
	case "acknowledged":
		return consumed && !lost
	case "dead-lettered":
		return len(a.sightings[trackedCopy{m, q.letters}]) > 0 && !written && !lost
	case "purged", "deleted":
		return emptied && !written && lost
	case "delivered": // its queue was deleted meanwhile, so the later events name none
		// A move of the vhost then hides from which queue it was.
		return emptied && ((lost && !written) || (!lost && (consumed || hasEvent(found, "left"))))
	case "refused":
		return q.refuses && len(seen) == 0 && lost
	case noEvent:
		return len(seen) == 0 && (emptied || m.outcome == publishRefused || !a.wasAccepted(m))
	}
	return false
}

func hasEvent(found *api.FoundMessage, kind string) bool {
	return slices.ContainsFunc(found.Events, func(e api.MessageEvent) bool { return e.Kind == kind })
}

func eventsText(found *api.FoundMessage) (text string) {
	for _, e := range slices.Concat(found.Events, found.Now) {
		text += fmt.Sprintf("%d  %s: %s [%s]\n", e.Time, e.Queue, e.Text, e.Connection)
	}
	return text
}
