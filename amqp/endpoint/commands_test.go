package endpoint

import (
	"fmt"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// noting is a fake session that records its calls.
type noting struct {
	Session
	log []string
}

func (s *noting) note(what string) { s.log = append(s.log, what) }

func (s *noting) Do(cmd entry.Addressed)                      { s.note(fmt.Sprintf("%T", cmd)) }
func (s *noting) Publish(uint16, bool, bool, *message.Record) { s.note("publish") }
func (s *noting) Fragment(uint16, []byte)                     { s.note("piece") }
func (s *noting) Flush() error {
	s.note("flush")
	return nil
}
func (s *noting) FlushLater() error {
	s.note("later")
	return nil
}
func (s *noting) End() { s.note("end") }
func (s *noting) Settle(c uint16, o entry.Outcome, all bool, a, b uint64) {
	s.note(fmt.Sprint(c, " ", o, " ", all, " ", a, "-", b))
}
func (s *noting) Written(channel uint16, tag uint64) error {
	s.note(fmt.Sprint("written ", channel, " ", tag))
	return nil
}

func (s *noting) want(t *testing.T, what string, want ...string) {
	t.Helper()
	if !slices.Equal(s.log, want) {
		t.Errorf("%s: %q, want %q", what, s.log, want)
	}
	s.log = nil
}

func TestSettlementsOfConsecutiveDeliveriesAreOneInTheirPlace(t *testing.T) {
	s := &noting{}
	c := NewCommands(s)
	one := func(channel uint16, o entry.Outcome, tag uint64) { c.Settle(channel, o, false, tag, tag) }
	one(1, entry.Accepted, 5)
	one(1, entry.Accepted, 6)
	c.Settle(1, entry.Accepted, false, 7, 9)
	s.want(t, "a run")
	one(2, entry.Accepted, 10)
	s.want(t, "another channel", "1 0 false 5-9")
	one(2, entry.Released, 11)
	c.Settle(2, entry.Released, true, 0, 12)
	s.want(t, "another outcome, and all up to one", "2 0 false 10-10", "2 2 false 11-11", "2 2 true 0-12")
	for what, do := range map[string]func(){
		"publish": func() { c.Publish(1, false, false, nil) }, "piece": func() { c.Fragment(1, nil) },
		"*entry.Get": func() { c.Do(&entry.Get{}) }, "end": c.End,
	} {
		one(1, entry.Accepted, 1)
		do()
		s.want(t, what, "1 0 false 1-1", what)
	}
}

func TestCommandsThatNobodyAwaitsAreSubmittedAsDeferrable(t *testing.T) {
	s := &noting{}
	c := NewCommands(s)
	flush := func(what string, want ...string) {
		t.Helper()
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		s.want(t, what, want...)
	}
	c.Prefetch(100)
	c.Settle(1, entry.Accepted, false, 1, 1)
	c.Credited(entry.Accepted, 1, 100)
	flush("little credit", "1 0 false 1-1", "later")
	c.Settle(1, entry.Accepted, true, 0, 50)
	c.Credited(entry.Accepted, 49, 100)
	flush("much credit", "1 0 true 0-50", "flush")
	c.Publish(1, false, false, nil)
	flush("a publish", "publish", "flush")
	flush("nothing", "later")
}

func TestWrittenDeliveriesAreReportedInBatches(t *testing.T) {
	s := &noting{}
	var r Reports
	add := func(channel uint16, tag uint64, size uint32) {
		e := session.Event{Channel: channel, Tag: tag}
		e.Size = size
		r.Add(&e, 0)
	}
	for tag := range uint64(reportCount - 1) {
		add(1, tag+1, 1)
	}
	if !r.Tell(false, s) {
		t.Error("none are left")
	}
	s.want(t, "below the bound")
	add(1, reportCount, 1)
	add(2, 7, reportBytes)
	add(3, 8, 1)
	add(4, 9, 1)
	r.Drop(4)
	r.Drop(5)
	r.Tell(false, s)
	s.want(t, "at the bounds", "written 1 500", "written 2 7")
	if r.Tell(true, s) {
		t.Error("some are left")
	}
	s.want(t, "on the tick", "written 3 8")
}
