package session

import (
	"github.com/understudy-mq/understudy/core/message"
)

// The consumer arguments for filtering a stream.
const (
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

// filter opens a reader, and wraps it in the stream filter that a consumer's arguments request, if any. The reader may skip
// the messages that have none of the keys.
func filter(arguments []byte, open func(keys []message.FilterKey) Reader) Reader {
	t := message.TableOf(arguments)
	f := &filtered{values: map[string]bool{}}
	var keys []message.FilterKey
	add := func(value string) {
		f.values[value] = true
		keys = append(keys, message.FilterKeyOf([]byte(value)))
	}
	asked, _ := t.Get(argumentFilter)
	switch x := asked.(type) {
	case string:
		add(x)
	case []any:
		for _, value := range x {
			if text, ok := value.(string); ok {
				add(text)
			}
		}
	default:
		return open(nil)
	}
	if unfiltered, _ := t.Get(argumentUnfiltered); unfiltered == true {
		f.unfiltered = true
		add("")
	}
	f.Reader = open(keys)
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
			if m.Skipped == 0 && f.matches(m.Record) {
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
	value := message.Header(f.record.Properties, message.HeaderFilterValue)
	if value == nil {
		return f.unfiltered
	}
	text, isText := message.Value(value).(string)
	return isText && f.values[text]
}
