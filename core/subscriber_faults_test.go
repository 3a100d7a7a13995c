package core_test

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// topicFaults interrupts the work that the commands of a topicWorld leave to later entries. The
// subscribers then resume their sessions, and the world's model checks what they get.
type topicFaults struct {
	w        *topicWorld
	move     relocation
	promoted bool
	received map[string]bool // by queue and message number, to tell a redelivery from a second copy
	inTask   map[string]int  // how often each fault has interrupted a task
}

func (w *topicWorld) addFaults(inTask map[string]int) *topicFaults {
	w.faults = &topicFaults{w: w, received: map[string]bool{}, inTask: inTask}
	w.faults.move = relocation{from: w.d, to: w.d, origin: entry.CopyKey{ID: "v1"}}
	return w.faults
}

var topicFaultNames = []string{"restart", "node loss", "failover", "move"}

// strike causes a fault, and returns the effects up to the return of the subscribers.
func (f *topicFaults) strike(name string) (effects []core.Effect) {
	d := f.w.d
	if name == "failover" && f.promoted { // a Driver has one standby
		name = "node loss"
	}
	if len(core.Tasks(d.Machine)) > 0 {
		f.inTask[name]++
	}
	switch name {
	case "restart":
		d.Restart()
		return nil
	case "node loss":
		incarnation, _, _ := d.Machine.Incarnation(1)
		d.Control(&entry.NodeDown{Node: 1, Incarnation: incarnation})
	case "failover":
		f.promoted = true
		d.Promote()
		d.Control(&entry.LeaderUp{Node: 1, Term: 2})
	case "move":
		f.moveVhost()
	}
	d.Control(&entry.NodeUp{Node: 1, Nonce: 100 + d.Index})
	catchUp(d)
	for i := range f.w.refs {
		attached := only(append(d.Batch(1, attachSubscriber(nth(i))), catchUp(d)...), core.EffectAttached)[0]
		f.w.refs[i] = entry.Ref{Session: attached.Session, Epoch: attached.Epoch, Channel: entry.ChannelReliable}
		effects = append(effects, d.Batch(1, &entry.SubscriberOpen{Ref: f.w.refs[i]})...)
		effects = append(effects, f.resubscribe(i)...)
	}
	return effects
}

// resubscribe restarts the consumers of a resumed session, as its connection does.
func (f *topicFaults) resubscribe(i int) (effects []core.Effect) {
	for _, x := range f.w.subscriptions() {
		if f.w.filters[x] == uint64(2+i) {
			effects = append(effects, f.w.d.Batch(1, &entry.Subscribe{Ref: f.w.refs[i], Subscription: x, Retained: entry.RetainedIfNew})...)
		}
	}
	return append(effects, catchUp(f.w.d)...)
}

func (f *topicFaults) moveVhost() {
	r, d := &f.move, f.w.d
	r.number++
	d.Control(r.step(r.target(), entry.CopyArriving), r.step(r.origin, entry.CopyPaused))
	for r.progress().Phase != entry.CopyArrived {
		commands, obstacle := r.next()
		if obstacle != "" || r.progress().Broken {
			f.w.t.Fatalf("the vhost cannot move: %q, %+v", obstacle, r.progress())
		}
		d.Control(append(commands, &entry.Tick{})...)
	}
	d.Control(r.step(r.origin, entry.CopyRetired), r.step(r.target(), entry.CopyServing), r.step(r.origin, entry.CopyDiscarded))
	r.origin = r.target()
}

// finish does the work that follows a command, perhaps with a fault in its midst. It returns the
// deliveries, and acknowledges them.
func (f *topicFaults) finish(effects []core.Effect) []string {
	d, r := f.w.d, f.w.r
	got := f.firstDeliveries(effects) // now, because a failover changes the locations in the log
	if len(core.Tasks(d.Machine)) > 0 || r.IntN(20) == 0 {
		for range r.IntN(2) {
			got = append(got, f.firstDeliveries(d.Control(&entry.Tick{}))...)
		}
		got = append(got, f.firstDeliveries(f.strike(oneOf(r, topicFaultNames...)))...)
	}
	got = append(got, f.firstDeliveries(catchUp(d))...)
	for _, own := range f.w.refs {
		d.Batch(1, &entry.Settle{Ref: own, Multiple: true})
	}
	return append(got, f.firstDeliveries(catchUp(d))...)
}

// firstDeliveries is topicWorld.deliveries without the redeliveries.
func (f *topicFaults) firstDeliveries(effects []core.Effect) []string {
	var first []core.Effect
	for _, e := range only(effects, core.EffectDelivered) {
		if id := fmt.Sprint(e.Name, " ", e.Number); !f.received[id] {
			f.received[id] = true
			first = append(first, e)
		}
	}
	return f.w.deliveries(first)
}

func TestSlicedPublishesAndExactTopicsOutlastEveryFault(t *testing.T) {
	inTask := map[string]int{}
	for seed := range uint64(6) {
		w := topicWorldOf(t, coretest.NewOf(t, core.NewSliced(150, core.InFlightMax)), seed)
		for _, filter := range []string{"#", "#", "+/#", "+/+"} {
			w.subscribe(filter)
		}
		w.addFaults(inTask)
		w.run(30, true)
		w.subscribe("#")
	}
	for _, name := range topicFaultNames {
		if inTask[name] == 0 {
			t.Errorf("no task was interrupted by a %s: %v", name, inTask)
		}
	}
}

// The leader reads each batch of topics before a fault, and its proposal is applied afterwards.
func TestRetainedMessagesGetTheirTopicsAcrossEveryFault(t *testing.T) {
	for seed, name := range topicFaultNames {
		w := newTopicWorld(t, uint64(seed), feature.ExactTopics.Level()-1)
		for range 60 {
			w.publish(w.name(true))
		}
		w.d.Control(&entry.LevelRaise{Level: entry.Level})
		f := w.addFaults(map[string]int{})
		rounds := 0
		for ; len(w.d.Machine.KeyedRetained(1)) > 0; rounds++ {
			late := w.topicsRead(2)
			f.strike(name)
			w.d.Control(late...)
			w.readTopics(2)
		}
		if rounds < 2 {
			t.Errorf("%s: the conversion took only %d rounds", name, rounds)
		}
		for _, filter := range []string{"#", "$a/#", "+", "+/+", "+/+/+"} {
			w.subscribe(filter)
		}
	}
}
