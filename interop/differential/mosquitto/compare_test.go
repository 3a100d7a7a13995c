//go:build interop

package mosquitto

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// This file has the differences that the comparison ignores. docs/mqtt.md declares each of them.

// result has the packets that the clients received during one step.
type result struct {
	notes      []string // all packets but deliveries and PUBRELs
	deliveries []delivery
	releases   []string
}

func (r *result) note(client, line string) { r.notes = append(r.notes, client+": "+line) }

func (r *result) released(observer, payload string, reason int) {
	r.releases = append(r.releases, fmt.Sprintf("%s: PUBREL of %.20q: %x", observer, payload, reason))
}

// delivery is a received PUBLISH.
type delivery struct {
	observer, topic, payload string
	qos                      byte
	retain, duplicate        bool
	sameID                   bool // a duplicate has the packet id of its first attempt
	early                    bool // it came before a SUBACK
	identifiers              []int
	properties               []property
}

// publishReason ignores that Mosquitto reports a message without subscribers.
func publishReason(reason int) int {
	const noMatchingSubscribers = 0x10
	if reason == noMatchingSubscribers {
		return 0
	}
	return reason
}

// shared reports whether a delivery is for a shared subscription of a client that has others too.
func (d delivery) shared() bool {
	return len(d.identifiers) > 0 && d.identifiers[0] >= sharedIdentifiers
}

// copyCount counts the copies of a message: all of them, and those at QoS 1 or 2.
type copyCount struct{ all, acknowledged int }

// mergeOverlaps turns Mosquitto's copies of a message, one for each subscription, into Understudy's:
// one for the subscriptions at QoS 0, and one for all others. The QoS of a delivery does not always
// show that of its subscription, so both brokers' copies become one. copies counts them.
func mergeOverlaps(deliveries []delivery) (merged []delivery, copies []copyCount) {
	for _, d := range deliveries {
		at := slices.IndexFunc(merged, func(m delivery) bool {
			sameMessage := m.topic == d.topic && m.payload == d.payload && slices.Equal(m.properties, d.properties)
			return m.observer == d.observer && sameMessage && !m.shared() && !d.shared()
		})
		if at < 0 {
			merged = append(merged, d)
			copies = append(copies, copyCount{1, int(min(d.qos, 1))})
			continue
		}
		copies[at].all++
		copies[at].acknowledged += int(min(d.qos, 1))
		m := &merged[at]
		m.qos = max(m.qos, d.qos)
		m.retain = m.retain || d.retain
		m.duplicate = m.duplicate || d.duplicate
		m.sameID = m.sameID || d.sameID
		m.identifiers = slices.Concat(m.identifiers, d.identifiers)
	}
	return merged, copies
}

// lines describes a step's result. The order counts only among the messages of one topic and QoS.
// copies has the number of deliveries behind each line of a merged delivery.
func (r *result) lines(s step) (lines []string, copies map[string]copyCount) {
	deliveries, counts := r.deliveries, []copyCount(nil)
	if !s.subscribes { // each subscription gets its own copy of a retained message
		deliveries, counts = mergeOverlaps(deliveries)
	}
	copies = map[string]copyCount{}
	for i, d := range deliveries {
		stream := fmt.Sprintf("%s: %q QoS %d identifiers %v", d.observer, d.topic, d.qos, slices.Sorted(slices.Values(d.identifiers)))
		line := fmt.Sprintf("%s\t%.20q (%d bytes) retain %t duplicate %t same id %t before the SUBACK %t %v",
			stream, d.payload, len(d.payload), d.retain, d.duplicate, d.sameID, d.early, d.properties)
		if strings.HasPrefix(d.observer, sharePrefix) { // the workers' packets have no common order
			line = strings.Replace(line, "\t", " ", 1)
		}
		lines = append(lines, line)
		if counts != nil && d.payload != "" { // empty messages cannot be told apart
			copies[line] = counts[i]
		}
	}
	lines = append(lines, slices.Compact(slices.Sorted(slices.Values(r.releases)))...)
	lines = append(lines, slices.DeleteFunc(slices.Clone(r.notes), isTakeoverNotice)...)
	slices.SortStableFunc(lines, func(a, b string) int {
		a, _, _ = strings.Cut(a, "\t")
		b, _, _ = strings.Cut(b, "\t")
		return cmp.Compare(a, b)
	})
	return lines, copies
}

// isTakeoverNotice reports whether a note is the DISCONNECT that Mosquitto 2.0.11 does not send.
func isTakeoverNotice(note string) bool { return strings.HasSuffix(note, "DISCONNECT 8e") }

// difference describes how the results of a step differ, or returns "".
func difference(s step, ours, theirs result) string {
	got, gotCopies := ours.lines(s)
	want, wantCopies := theirs.lines(s)
	if !slices.Equal(got, want) {
		return fmt.Sprintf("Understudy:\n  %s\nMosquitto:\n  %s", strings.Join(got, "\n  "), strings.Join(want, "\n  "))
	}
	for line, n := range gotCopies {
		if n.all > min(wantCopies[line].all, 2) || n.acknowledged > 1 {
			return fmt.Sprintf("Understudy sent the copies %+v, and Mosquitto %+v, of\n  %s", n, wantCopies[line], line)
		}
	}
	if len(ours.releases) > len(theirs.releases) {
		return fmt.Sprintf("Understudy sent more PUBRELs than Mosquitto:\n  %q\n  %q", ours.releases, theirs.releases)
	}
	return ""
}
