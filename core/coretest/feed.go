package coretest

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// applyFeeding applies an entry to the replica, as node 1, 2 or 3 in turn, and returns that node's
// effects. It checks that the replica's feed gives each other node exactly its own effects.
func (d *Driver) applyFeeding(data []byte, all *core.Effects) *core.Effects {
	d.t.Helper()
	self, index := d.Index%3+1, d.Index+replicaAhead
	own := &core.Effects{Node: self, Voters: []uint64{self}}
	feeds := core.Feeds{Self: self}
	if d.Index%2 == 0 { // the unwatched entries verify that watching changes no state
		own.Watcher = all.Watcher
	}
	before := d.replica.Summary()
	feeds.Begin(own)
	if err := d.replica.Apply(index, data, own); err != nil {
		d.t.Fatal(err)
	}
	feeds.Separate(d.replica, index, own)
	summary := d.replica.Summary()
	changed := !reflect.DeepEqual(before, summary)
	d.sameReports(self, all, own, own.Watcher != nil)
	for node := uint64(1); node <= 3 && summary.Link.Role != core.RoleStandby; node++ {
		if node == self {
			continue
		}
		fed, got := d.feed(&feeds, node)
		want := gatheredBy(node, all.List)
		_, nonce, _ := d.replica.Incarnation(node)
		if nonce == 0 && !slices.Contains(feeds.Nodes(), node) { // a node that is down misses changes of the link
			want = slices.DeleteFunc(want, func(e core.Effect) bool { return e.Kind == core.EffectLink })
		}
		d.sameFed(node, want, fed.List, all.StepsOver+own.StepsOver > 0)
		attached := slices.ContainsFunc(fed.List, func(e core.Effect) bool { return e.Kind == core.EffectAttached })
		if (got != nil || attached || (changed && nonce != 0)) && !reflect.DeepEqual(got, summary) {
			d.t.Fatalf("entry %d: node %d gets the summary\n%+v, not\n%+v", d.Index, node, got, summary)
		}
		if all.StepsOver+own.StepsOver == 0 && !slices.Equal(stepTexts(toldBy(node, all.Steps)), stepTexts(fed.Steps)) {
			d.t.Fatalf("entry %d: node %d is fed the steps\n%q, not\n%q",
				d.Index, node, stepTexts(fed.Steps), stepTexts(toldBy(node, all.Steps)))
		}
		d.sameReports(node, all, fed, own.Watcher != nil)
	}
	return own
}

// feed returns the last entry's effects as a node without a replica receives them.
func (d *Driver) feed(feeds *core.Feeds, node uint64) (fx *core.Effects, summary *core.Summary) {
	d.t.Helper()
	if fx = new(core.Effects); !slices.Contains(feeds.Nodes(), node) {
		return fx, nil
	}
	effects, bodies := feeds.Encode(node, true)
	index, summary, err := core.DecodeEffects(fx, effects, bodies)
	if err != nil || index != d.Index+replicaAhead {
		d.t.Fatalf("entry %d: the feed of node %d has entry %d: %v", d.Index, node, index, err)
	}
	return fx, summary
}

// sameFed compares a feed's effects with those that the node would have with a replica.
func (d *Driver) sameFed(node uint64, want, got []core.Effect, stepsOver bool) {
	d.t.Helper()
	want = slices.DeleteFunc(want, func(e core.Effect) bool {
		forNoClient := !isForOneNode(&e)
		return e.Kind != core.EffectLink && (e.Kind == core.EffectNode || e.Node != node || forNoClient)
	})
	if stepsOver { // which steps are dropped depends on the nodes that a replica collects for
		return
	}
	if len(got) != len(want) {
		d.t.Fatalf("entry %d: node %d is fed %d effects, not %d", d.Index, node, len(got), len(want))
	}
	for i, e := range got {
		if e.Content = d.movedContent(e.Content); !equivalent(e, want[i]) {
			d.t.Fatalf("entry %d: effect %d of node %d is\n%+v and in its feed\n%+v", d.Index, i, node, want[i], e)
		}
	}
}

func stepTexts(steps []*core.Step) (texts []string) {
	for _, x := range steps {
		texts = append(texts, fmt.Sprint(*x))
	}
	slices.Sort(texts)
	return texts
}

// eventTexts sorts the events of a node: their order within an entry is not replicated.
func eventTexts(node uint64, events []core.Event) (texts []string) {
	for _, e := range events {
		if e.Node == node {
			texts = append(texts, fmt.Sprintf("%s %d %q", e.Key, e.Stamp, message.AppendTable(nil, e.AllHeaders())))
		}
	}
	slices.Sort(texts)
	return texts
}

// sameReports checks that got has exactly a node's events and firehose messages, if those were
// collected.
func (d *Driver) sameReports(node uint64, all, got *core.Effects, watched bool) {
	d.t.Helper()
	events := eventTexts(node, all.Events)
	own := eventTexts(node, got.Events)
	taps := slices.DeleteFunc(slices.Clone(all.Taps), func(t core.Tap) bool { return t.Node != node })
	if slices.ContainsFunc(got.Events, func(e core.Event) bool { return e.Node != node && e.Node != 0 }) {
		d.t.Fatalf("entry %d: node %d reports another node's event: %+v", d.Index, node, got.Events)
	}
	sameTap := func(a, b core.Tap) bool {
		b.Index = b.Index - replicaAhead
		b.Content = d.movedContent(b.Content)
		return equivalent(a, b)
	}
	if watched && (!slices.Equal(events, own) || !slices.EqualFunc(taps, got.Taps, sameTap)) {
		d.t.Fatalf("entry %d: node %d reports\n%+v %+v, not\n%+v %+v", d.Index, node, own, got.Taps, events, taps)
	}
}

// equivalent is reflect.DeepEqual for values without maps, except that an empty slice equals nil.
func equivalent(a, b any) bool { return alike(reflect.ValueOf(a), reflect.ValueOf(b)) }

func alike(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Pointer:
		return a.IsNil() == b.IsNil() && (a.IsNil() || alike(a.Elem(), b.Elem()))
	case reflect.Struct:
		for i := range a.NumField() {
			if !alike(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true
	case reflect.Slice:
		if a.Type().Elem().Kind() == reflect.Uint8 {
			return string(a.Bytes()) == string(b.Bytes())
		}
		for i := range min(a.Len(), b.Len()) {
			if !alike(a.Index(i), b.Index(i)) {
				return false
			}
		}
		return a.Len() == b.Len()
	}
	return a.Equal(b)
}
