package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// attachClient attaches on a node and returns channel 1 of the session, which is 0 if refused.
func attachClient(d *coretest.Driver, node uint64, x entry.AttachClient) entry.Ref {
	x.Vhost, x.User = "/", "guest"
	for _, e := range d.Batch(node, &x) {
		if e.Kind == core.EffectAttached {
			at := entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: 1}
			d.Batch(node, &entry.ChannelOpen{Ref: at})
			return at
		}
	}
	return entry.Ref{}
}

func TestAClientIDIsRefusedWhileAnotherConnectionHasIt(t *testing.T) {
	sole := entry.AttachClient{ClientID: "a", Sole: true}
	plain := entry.AttachClient{ClientID: "a"}
	named := entry.AttachClient{Attach: entry.Attach{Key: "k", Expiry: 60}, ClientID: "a", Sole: true}
	lost := func(d *coretest.Driver, at entry.Ref) { d.Batch(2, &entry.Detach{Ref: at}) }
	for name, x := range map[string]struct {
		first   entry.AttachClient
		then    func(*coretest.Driver, entry.Ref)
		second  entry.AttachClient
		refused bool
	}{
		"both sole":           {sole, nil, sole, true},
		"the first sole":      {sole, nil, plain, true},
		"the second sole":     {plain, nil, sole, true},
		"neither sole":        {plain, nil, plain, false},
		"another id":          {sole, nil, entry.AttachClient{ClientID: "b", Sole: true}, false},
		"a part":              {sole, nil, entry.AttachClient{ClientID: "a", Parent: 2}, false},
		"the same session":    {named, nil, named, false},
		"another session":     {named, nil, sole, true},
		"a detached session":  {named, lost, sole, false},
		"a lost connection":   {sole, lost, sole, false},
		"a closed connection": {sole, func(d *coretest.Driver, at entry.Ref) { d.Batch(2, &entry.End{Ref: at}) }, sole, false},
		"a node that is down": {sole, func(d *coretest.Driver, _ entry.Ref) {
			d.Control(&entry.NodeDown{Node: 2, Incarnation: 1})
		}, sole, false},
		"a node that restarted": {sole, func(d *coretest.Driver, _ entry.Ref) {
			d.Control(&entry.NodeUp{Node: 2, Nonce: 99})
		}, sole, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := started(t)
			d.Control(&entry.NodeUp{Node: 2, Nonce: 2})
			at := attachClient(d, 2, x.first)
			d.Restart()
			if x.then != nil {
				x.then(d, at)
			}
			if refused := attachClient(d, 1, x.second).Session == 0; refused != x.refused || at.Session == 0 {
				t.Errorf("the first is session %d, the second is refused: %v", at.Session, refused)
			}
			d.Restart()
		})
	}
}

func TestNoLocalQueuesSkipTheirOwnConnectionOrClient(t *testing.T) {
	d := started(t)
	own := attachClient(d, 1, entry.AttachClient{ClientID: "a"})
	arguments := message.AppendTable(nil, message.Table{{Key: core.ArgumentNoLocal, Value: "a"}})
	for _, name := range []string{"exclusive", "durable"} {
		d.Batch(1, &entry.QueueDeclare{Ref: own, Name: name, Exclusive: name == "exclusive", Durable: true, Arguments: arguments},
			&entry.QueueBind{Binding: entry.Binding{Ref: own, Source: "amq.fanout", Destination: name}})
	}
	d.Restart()
	for _, x := range []struct {
		name               string
		from               entry.Ref
		exclusive, durable int // messages so far
	}{
		{"the connection", own, 0, 0},
		{"a part of it", attachClient(d, 1, entry.AttachClient{ClientID: "a", Parent: own.Session}), 0, 0},
		{"another connection of the client", attachClient(d, 1, entry.AttachClient{ClientID: "a"}), 1, 0},
		{"another client", attachClient(d, 1, entry.AttachClient{ClientID: "b"}), 2, 1},
		{"a client without an id", ref, 3, 2},
	} {
		d.Batch(1, &entry.Publish{Ref: x.from, Record: coretest.Record("amq.fanout", "", nil, "x")})
		exclusive, _ := d.Machine.Queue("/", "exclusive")
		durable, _ := d.Machine.Queue("/", "durable")
		if exclusive.Ready != x.exclusive || durable.Ready != x.durable {
			t.Errorf("after %s the queues hold %d and %d, want %d and %d", x.name, exclusive.Ready, durable.Ready, x.exclusive, x.durable)
		}
	}
}
