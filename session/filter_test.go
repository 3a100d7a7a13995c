package session

import (
	"fmt"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core/message"
)

// someMessages is a fake stream, given as each message's filter value; "-" is a message without
// one. It skips all that its keys allow.
type someMessages struct {
	Reader
	values []string
	keys   []message.FilterKey
	next   int
}

func (s *someMessages) Next(limit int) (list []message.Numbered, err error) {
	for ; s.next < len(s.values) && len(list) < limit; s.next++ {
		p := message.Properties{}
		if value := s.values[s.next]; value != "-" {
			p.Set, p.Headers = message.PropHeaders, message.AppendTable(nil, message.Table{{Key: message.HeaderFilterValue, Value: value}})
		}
		record := message.AppendRecord(nil, &message.Record{Form: message.FormAMQP091, Properties: message.AppendProperties(nil, &p)})
		m := message.Numbered{Offset: uint64(s.next), Record: record}
		if parsed := (message.Record{}); len(s.keys) > 0 && message.ParseRecord(record, &parsed) == nil {
			if !slices.Contains(s.keys, parsed.FilterKey()) {
				m.Record, m.Skipped = nil, 1
			}
		}
		list = append(list, m)
	}
	return list, nil
}

func TestAReaderWithAFilterGetsOnlyMatchingMessages(t *testing.T) {
	values := []string{"a", "b", "-", "a", "c", ""}
	for _, x := range []struct {
		arguments message.Table
		want      string
	}{
		{nil, "[0 1 2 3 4 5]"},
		{message.Table{{Key: argumentFilter, Value: "a"}}, "[0 3]"},
		{message.Table{{Key: argumentFilter, Value: []any{"a", "c"}}}, "[0 3 4]"},
		{message.Table{{Key: argumentFilter, Value: "a"}, {Key: argumentUnfiltered, Value: true}}, "[0 2 3 5]"},
		{message.Table{{Key: argumentUnfiltered, Value: true}}, "[0 1 2 3 4 5]"},
		{message.Table{{Key: argumentFilter, Value: "none"}}, "[]"},
	} {
		for limit := 1; limit < 6; limit++ {
			r := filter(message.AppendTable(nil, x.arguments), func(keys []message.FilterKey) Reader {
				return &someMessages{values: values, keys: keys}
			})
			got := []uint64{}
			for {
				list, err := r.Next(limit)
				if err != nil || len(list) > limit {
					t.Fatalf("%v: %d messages at once, %v", x.arguments, len(list), err)
				}
				if len(list) == 0 {
					break
				}
				for _, m := range list {
					got = append(got, m.Offset)
				}
			}
			if fmt.Sprint(got) != x.want {
				t.Errorf("%v, %d at once: got %v, want %s", x.arguments, limit, got, x.want)
			}
		}
	}
}
