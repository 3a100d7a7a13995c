package session

import (
	"github.com/understudy-mq/understudy/core/message"
)

// Headers and arguments by which a reader of a stream gets some messages only.
const (
	headerFilterValue  = "x-stream-filter-value"
	argumentFilter     = "x-stream-filter"
	argumentUnfiltered = "x-stream-match-unfiltered"
)

// filtered is a reader that gets the messages of some filter values.
type filtered struct {
	Reader
	values     map[string]bool
	unfiltered bool // and those that have none
	record     message.Record
	list       []message.Numbered
}

// filter has a reader get what its consumer's arguments ask for.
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

// lookedAt is how many messages are looked at until a reader lets others have their turn.
const lookedAt = 10_000

// Next implements Reader. It may answer none where there are more: Await says so.
func (f *filtered) Next(limit int) ([]message.Numbered, error) {
	f.list = f.list[:0]
	for looked := 0; len(f.list) == 0 && looked < lookedAt; {
		list, err := f.Reader.Next(limit)
		if err != nil || len(list) == 0 {
			return nil, err
		}
		looked += len(list)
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
		return true // whoever sends it says what is wrong
	}
	value := message.Header(f.record.Properties, headerFilterValue)
	if value == nil {
		return f.unfiltered
	}
	text, isText := message.Value(value).(string)
	return isText && (f.values[text] || text == "" && f.unfiltered)
}
