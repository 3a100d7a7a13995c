package route

import (
	"reflect"
	"testing"

	"github.com/understudy-mq/understudy/core/message"
)

func TestExplainListsTheCompleteRoute(t *testing.T) {
	r := New()
	r.Declare("in", Topic)
	r.Declare("copies", Fanout)
	r.Declare("rest", Fanout)
	r.Configure("in", "rest", "")
	bindings := []struct {
		source string
		to     Dest
		key    string
	}{
		{"in", Dest{Queue: 1}, "eu.*"},
		{"in", Dest{Queue: 1}, "#.new"},
		{"in", Dest{Exchange: "copies"}, "eu.new"},
		{"in", Dest{Queue: 9}, "us.*"},
		{"copies", Dest{Queue: 2}, ""},
		{"copies", Dest{Exchange: "in"}, ""},
		{"rest", Dest{Queue: 3}, ""},
	}
	for _, b := range bindings {
		if err := r.Bind(b.source, b.to, b.key, nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		key        string
		queues     []uint32
		exchanges  []string
		alternates [][2]string
		passes     []bool
	}{
		{"eu.new", []uint32{1, 2}, []string{"in", "copies"}, nil, []bool{true, true, true, false, true, true, false}},
		{"asia", []uint32{3}, []string{"in", "rest"}, [][2]string{{"in", "rest"}}, []bool{false, false, false, false, false, false, true}},
	} {
		queues, way := r.Explain([]byte("in"), [][]byte{[]byte(c.key)}, func() message.Table { return nil })
		if !reflect.DeepEqual(queues, c.queues) || !reflect.DeepEqual(way.Exchanges, c.exchanges) ||
			!reflect.DeepEqual(way.Alternates, c.alternates) {
			t.Errorf("%s comes to %v by %+v", c.key, queues, way)
		}
		for i, b := range bindings {
			if got := way.Passes(b.source, b.to, b.key, nil); got != c.passes[i] {
				t.Errorf("%s passes %+v: %v", c.key, b, got)
			}
		}
	}
	if got := r.Route([]byte("in"), []byte("eu.new"), nil, nil); len(got) != 2 || r.walk.way != nil {
		t.Errorf("messages go to %v after that, and are noted: %v", got, r.walk.way != nil)
	}
}
