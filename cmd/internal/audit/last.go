package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"

	"github.com/understudy-mq/understudy/replication/durable"
)

// Last answers up to so many of the newest lines that are wanted, the newest first. It reads what the current files have.
func (l *Log) Last(limit int, wanted func(*Event) bool) (events []Event, err error) {
	for n := range l.o.Files {
		text, err := durable.Read(l.o.FS, l.numbered(n), 2*l.o.FileBytesMax)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the files may move up meanwhile
		}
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
