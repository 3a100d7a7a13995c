package core

import (
	"crypto/sha256"
	"fmt"
	"strconv"
)

// A handle names one copy of a message that a vhost holds, so that an operator can act on it later. It
// has the message's number, by which the message is found, and a digest, which proves that the number
// still means the same message. The digest covers the vhost's id and the generation, which restores
// change, the fragment and the queue. It also covers the record, because numbers are assigned again
// after a loss of unsynced entries. A handle has no log location, so it stays valid on a promoted
// standby and after a move of the vhost.

// handleDigestBytes is the length of a handle's digest.
const handleDigestBytes = 8

// Handles makes the handles of a vhost's messages. It is valid until the next promotion.
type Handles struct {
	queued, delayed Lineage
	fragment        int
}

// Handles returns the maker of a vhost's handles.
func (m *View) Handles(vhost string) (h Handles) {
	v := m.vhost[vhost]
	if v == nil {
		return h
	}
	h.queued, _ = m.Lineage(vhost, 0)
	h.delayed = h.queued
	h.delayed.Next = v.Delayed + 1
	h.delayed.NextPulled = 0
	h.fragment = int(v.fragment)
	return h
}

// Of returns the handle of a message with a number as in Holding. queue is "" at a delayed exchange.
func (h Handles) Of(queue string, number uint64, record []byte) string {
	origin := h.queued.Origin(number)
	if number&heldBack != 0 {
		origin = h.delayed.Origin(number &^ heldBack)
	}
	digest := sha256.Sum256(append(fmt.Appendf(nil, "%q %d %q ", origin, h.fragment, queue), record...))
	return fmt.Sprintf("%s.%x", handleNumber(number), digest[:handleDigestBytes])
}

// handleNumber returns the first part of a handle: "m" and a message's number, or "d" and a delay's id.
func handleNumber(number uint64) string {
	if number&heldBack != 0 {
		return "d" + strconv.FormatUint(number&^heldBack, 10)
	}
	return "m" + strconv.FormatUint(number, 10)
}

// NumberOfHandle returns the number of a handle's message, or false if the text is no handle.
func NumberOfHandle(handle string) (number uint64, ok bool) {
	var kind rune
	var digest []byte
	if _, err := fmt.Sscanf(handle, "%c%d.%x", &kind, &number, &digest); err != nil || number == 0 || number&heldBack != 0 {
		return 0, false
	}
	if kind == 'd' {
		number |= heldBack
	}
	return number, len(digest) == handleDigestBytes && handle == fmt.Sprintf("%s.%x", handleNumber(number), digest)
}

// HandleOf returns the handle for a state that Survey has reported. It returns "" for other incidents,
// and for a message on which no command can act, such as a retained one.
func (m *View) HandleOf(vhost string, x *Incident, record []byte) string {
	v := m.vhost[vhost]
	if v == nil || x.Kind < IncidentWaiting || len(record) == 0 {
		return ""
	}
	queued := x.Queue != "" && !x.Private
	delayed := x.Number&heldBack != 0 && v.findDelayed(x.Number&^heldBack) != nil
	if !queued && !delayed {
		return ""
	}
	return m.Handles(vhost).Of(x.Queue, x.Number, record)
}
