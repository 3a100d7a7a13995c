package session

import (
	"github.com/understudy-mq/understudy/core/message"
)

// The header and the consumer arguments for filtering a stream.
const (
	headerFilterValue  = "x-stream-filter-value"
	argumentFilter     = "x-stream-filter"
	argumentUnfiltered = "x-stream-match-unfiltered"
)

// filtered is a Reader that returns only the messages with certain filter values.
type filtered struct {
	Reader
	values     map[string]bool
	unfiltered bool // also return messages without a filter value
	record     message.Record
	list       []message.Numbered
}

// filter wraps r in the stream filter that a consumer's arguments request, if any.
func filter(r Reader, arguments []byte) Reader {
	t, err := message.ParseTable(arguments)
	if err != nil {
		return r
	}
	f := &filtered{Reader: r, values: map[string]bool{}}
	asked, there := t.Get(argumentFilter)
	switch x := asked.(type) {
	case string:
		f.values[x] = true
	case []any:
		for _, value := range x {
			if text, ok := value.(string); ok {
				f.values[text] = true
			}
		}
	default:
		there = false
	}
	if !there {
		return r
	}
	unfiltered, _ := t.Get(argumentUnfiltered)
	f.unfiltered = unfiltered == true
	return f
}

// scanMax is the number of messages that a filtered reader examines before it yields to other
// readers.
const scanMax = 10_000

// Next implements Reader. It may return no messages before the end of the stream; Await then
// returns false.
func (f *filtered) Next(limit int) ([]message.Numbered, error) {
	f.list = f.list[:0]
	for scanned := 0; len(f.list) == 0 && scanned < scanMax; {
		list, err := f.Reader.Next(limit)
		if err != nil || len(list) == 0 {
			return nil, err
		}
		scanned += len(list)
		for _, m := range list {
			if f.matches(m.Record) {
				f.list = append(f.list, m)
			}
		}
	}
	return f.list, nil
}

func (f *filtered) matches(record []byte) bool {
	if message.ParseRecord(record, &f.record) != nil {
		return true // the endpoint reports the malformed record when it tries to send it
	}
	value := message.Header(f.record.Properties, headerFilterValue)
	if value == nil {
		return f.unfiltered
	}
	text, isText := message.Value(value).(string)
	return isText && (f.values[text] || (text == "" && f.unfiltered))
}
