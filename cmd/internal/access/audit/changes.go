package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"

	"github.com/understudy-mq/understudy/replication/durable"
)

const denied = "denied"

// readOnlyEvents are the events that record no change. Any client can cause some of them.
var readOnlyEvents = []string{"login", "login_refused", "login_explained", denied, "messages_searched", Requested}

// IsChange reports whether the event records a change.
func (e *Event) IsChange() bool {
	return e.Outcome != Refused && !slices.Contains(readOnlyEvents, e.Event)
}

// preserveChanges appends the changes in the file that a rotation drops to the file with the next
// number. That file has only changes, so only newer changes displace them.
func (l *Log) preserveChanges() error {
	dropped, err := l.read(l.o.Files - 1)
	if err != nil {
		return err
	}
	var changes []byte
	for line := range bytes.Lines(dropped) {
		var e Event
		if json.Unmarshal(line, &e) == nil && e.IsChange() {
			changes = append(changes, line...)
		}
	}
	if len(changes) == 0 {
		return nil
	}
	kept, err := l.read(l.o.Files)
	if err != nil || bytes.HasSuffix(kept, changes) { // an interrupted rotation has appended them
		return err
	}
	kept = append(kept, changes...)
	for int64(len(kept)) > l.o.FileBytesMax {
		_, kept, _ = bytes.Cut(kept, []byte("\n"))
	}
	return durable.Replace(l.o.FS, l.numbered(l.o.Files), kept)
}

// read returns the content of the file with a number, or nil if there is none.
func (l *Log) read(n int) ([]byte, error) {
	text, err := durable.Read(l.o.FS, l.numbered(n), 2*l.o.FileBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}
