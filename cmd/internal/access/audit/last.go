package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/damage"
)

// lastTimeout is how long Last waits for lines that are not written yet.
const lastTimeout = time.Second

// blockSize is how much of a file Last reads at a time.
const blockSize = 32 << 10

// Last returns up to limit of the newest wanted lines before a time, the newest first. The zero time is no bound.
// They include every line noted before the call, unless the disk is stalled.
func (l *Log) Last(limit int, before time.Time, wanted func(*Event) bool) (events []Event, err error) {
	l.awaitWritten()
	for n := 0; n <= l.o.Files && len(events) < limit && err == nil; n++ {
		err = l.readBackward(n, func(line []byte) bool {
			if !before.IsZero() && !timeOf(line).Before(before) {
				return true
			}
			var e Event
			if json.Unmarshal(line, &e) == nil && wanted(&e) {
				events = append(events, e)
			}
			return len(events) < limit
		})
	}
	return events, err
}

// timeOf returns the time with which each line begins, without decoding the rest.
func timeOf(line []byte) (t time.Time) {
	text, _, _ := bytes.Cut(bytes.TrimPrefix(line, []byte(`{"time":"`)), []byte(`"`))
	_ = t.UnmarshalText(text) // only an incomplete line has none, and that cannot be decoded either
	return t
}

// readBackward passes the lines of the file with a number to visit, the last one first, until it returns false.
func (l *Log) readBackward(n int, visit func(line []byte) bool) error {
	file, err := l.o.FS.Open(l.numbered(n))
	if errors.Is(err, fs.ErrNotExist) { // also while a rotation renames it
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	var buffer []byte
	for end, size := info.Size(), int64(blockSize); end > 0; {
		start := max(0, end-size)
		buffer = slices.Grow(buffer[:0], int(end-start))[:end-start]
		if read, err := damage.ReadAt(file, buffer, start); read < len(buffer) || errors.Is(err, damage.ErrBadBlock) {
			return cmp.Or(err, io.ErrUnexpectedEOF)
		}
		text := buffer
		for len(text) > 0 {
			at := bytes.LastIndexByte(text[:len(text)-1], '\n') + 1
			if at == 0 && start > 0 { // the line may begin before the block
				break
			}
			if !visit(text[at:]) {
				return nil
			}
			text = text[:at]
		}
		if len(text) == len(buffer) { // the block is shorter than its line
			size *= 2
		}
		end = start + int64(len(text))
	}
	return nil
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
