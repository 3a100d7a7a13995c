package core_test

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestAVhostsParametersAreKeptAndGoWithIt(t *testing.T) {
	set := func(name, value string) entry.Command {
		return &entry.VhostParameter{Vhost: "/", Component: "shovel", Name: name, Value: value, User: "u"}
	}
	d := coretest.New(t)
	d.Control(&entry.VhostCreate{ID: "v", Name: "/"}, set("b", "1"), set("a", "2"),
		set("b", "3"), set("c", "4"), set("c", ""), set("never set", ""),
		&entry.VhostParameter{
			Vhost:     "/",
			Component: "shovel",
			Name:      "b",
			Was:       "1",
		}, &entry.VhostParameter{Vhost: "/", Component: "shovel", Name: "d", Value: "5", Was: "4"},
		&entry.VhostParameter{Vhost: "nowhere", Component: "shovel", Name: "x", Value: "x"})
	d.Restart()
	if got := fmt.Sprint(d.Machine.VhostParameters("/")); got != "[{/ shovel a 2 u} {/ shovel b 3 u}]" {
		t.Errorf("parameters %s", got)
	}
	d.Control(&entry.VhostDelete{ID: "v"})
	d.Control(&entry.Tick{}, &entry.VhostCreate{ID: "w", Name: "/"})
	if got := d.Machine.AllVhostParameters(); len(got) != 0 {
		t.Errorf("a deleted vhost leaves %v to the next of its name", got)
	}
}

// Older versions cannot decode VhostParameter, so it is ignored below its feature level.
func TestAVhostsParametersWaitForTheFeatureLevel(t *testing.T) {
	m := core.New(1)
	for i, cmd := range []entry.Command{
		&entry.VhostCreate{ID: "v", Name: "/"}, &entry.VhostParameter{Vhost: "/", Component: "shovel", Name: "s", Value: "{}"},
	} {
		if err := m.Apply(uint64(i+1), entry.AppendBatch(entry.AppendHeader(nil, 5), 0, 0, 0, entry.Append(nil, cmd)),
			&core.Effects{}); err != nil {
			t.Fatal(err)
		}
	}
	if got := m.VhostParameters("/"); len(got) != 0 {
		t.Errorf("%v at level 0", got)
	}
}
