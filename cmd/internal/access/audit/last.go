package audit

import (
	"bytes"
	"encoding/json"
	"time"
)

// lastTimeout is how long Last waits for lines that are not written yet.
const lastTimeout = time.Second

// Last returns up to limit of the newest wanted lines, the newest first. They include every line
// noted before the call, unless the disk is stalled.
func (l *Log) Last(limit int, wanted func(*Event) bool) (events []Event, err error) {
	l.awaitWritten()
	for n := range l.o.Files + 1 {
		text, err := l.read(n) // a file may be missing while a rotation renames it
		if err != nil {
			return events, err
		}
		for len(text) > 0 && len(events) < limit {
			at := bytes.LastIndexByte(bytes.TrimSuffix(text, []byte("\n")), '\n') + 1
			var e Event
			if json.Unmarshal(text[at:], &e) == nil && wanted(&e) {
				events = append(events, e)
			}
			text = text[:at]
		}
		if len(events) == limit {
			break
		}
	}
	return events, nil
}

// awaitWritten waits until the audit lines that were added so far are written. For that it waits
// for the batch after the one that is being written.
func (l *Log) awaitWritten() {
	l.mu.Lock()
	over, closed := l.next.over, l.closed
	if !closed {
		l.wake.Wake()
		l.hurry.Wake()
	}
	l.mu.Unlock()
	if !closed {
		select {
		case <-over:
		case <-time.After(lastTimeout):
		}
	}
}
