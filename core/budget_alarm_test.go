package core_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// allowanceBytes is the growth that docs/limits.md allows one user during an alarm.
const allowanceBytes = 4 << 20

// alarm passes a tenant's commands through a session.Broker whose node has an alarm, and drops those
// that the broker withholds or refuses. The broker only checks: its own log takes nothing.
type alarm struct {
	x       *tenant
	broker  *session.Broker
	session *session.Session

	checked entry.Command // with the tenant's session ids
	passed  bool          // the broker has submitted something other than a refusal
	refused int
}

// raiseAlarm subjects the tenant's further commands to an alarm.
func (x *tenant) raiseAlarm() *alarm {
	a := &alarm{x: x}
	a.broker = session.New(session.Options{
		Node:      1,
		VhostHome: func(string) (session.Home, bool) { return session.Home{Group: 1}, true },
		Presence:  a.presence,
	})
	a.broker.AddGroup(1, a, nil)
	a.broker.Registered(1, 1)
	var err error
	if a.session, err = a.broker.Attach(context.Background(), session.Attach{Vhost: "/"}, silentEndpoint{}); err != nil {
		x.t.Fatal(err)
	}
	a.broker.Flow().SetAll("low on memory")
	x.alarm = a
	return a
}

type silentEndpoint struct{}

func (silentEndpoint) Events([]session.Event) {}
func (silentEndpoint) Closed(*session.Error)  {}
func (silentEndpoint) Ending() bool           { return false }

func (a *alarm) presence(vhost string, _ uint64, cmd entry.Command) core.Presence {
	if _, subscribes := cmd.(*entry.Subscribe); subscribes {
		cmd = a.checked
	}
	return a.x.m.Presence(vhost, string(entry.Append(nil, cmd)))
}

// Submit implements session.Submitter. Only the first attach succeeds.
func (a *alarm) Submit(commands []byte, _ int) error {
	kind := entry.Kind(commands[0])
	a.passed = kind != entry.KindRefuse
	if a.session == nil {
		cmd, _, _ := entry.Next(commands)
		attached := core.Effect{Kind: core.EffectAttached, Node: 1, Session: 1, Epoch: 1}
		attached.Request = cmd.(*entry.Attach).Request
		a.broker.Dispatch(1, &core.Effects{Node: 1, List: []core.Effect{attached}})
	} else if a.checked == nil {
		return errors.New("the attach was only to be checked")
	}
	return nil
}

// SubmitLater implements session.Submitter.
func (*alarm) AwaitTurn(string, int) func(int) { return func(int) {} }

func (a *alarm) SubmitLater(commands []byte, n int) error { return a.Submit(commands, n) }

func (a *alarm) SubmitJoined(pieces [][]byte, n int) error {
	return a.Submit(slices.Concat(pieces...), n)
}

func (a *alarm) SubmitRelaxed(b []byte, n int, later bool) error {
	if later {
		return a.SubmitLater(b, n)
	}
	return a.Submit(b, n)
}

// Preview makes every reply come from the log.
func (*alarm) Preview(core.PreviewRequest) core.Preview { return core.Preview{} }

// admits reports whether a client's command would reach the log.
func (a *alarm) admits(cmd entry.Command) bool {
	a.passed = false
	switch x := cmd.(type) {
	case *entry.Publish, *entry.Fragment:
		_, blocked := a.broker.Flow().Blocked("/")
		return !blocked
	case *entry.Attach:
		a.attach(session.Attach{Part: &session.Part{Key: x.Key, Expiry: x.Expiry}})
	case *entry.SubscriberOpen:
		a.attachWithWill(x)
	case entry.Addressed:
		a.checked = cmd
		copied, _, _ := entry.Next(entry.Append(nil, cmd)) // the session overwrites the ids
		a.do(copied.(entry.Addressed))
	default:
		return true
	}
	if !a.passed {
		a.refused++
	}
	return a.passed
}

func (a *alarm) do(cmd entry.Addressed) {
	a.session.DoValidated(cmd)
	if err := a.session.Flush(); err != nil {
		a.x.t.Fatal(err)
	}
}

func (a *alarm) attach(request session.Attach) {
	a.checked = nil
	request.Vhost = "/"
	_, _ = a.broker.Attach(context.Background(), request, silentEndpoint{}) // Submit records the verdict
}

// attachWithWill checks a will, which the broker gets together with its session's attach.
func (a *alarm) attachWithWill(x *entry.SubscriberOpen) {
	var will message.Record
	if message.ParseRecord(x.Will, &will) != nil {
		a.passed = true
		return
	}
	s, _ := a.x.m.SessionByID(x.Session)
	a.attach(session.Attach{ClientID: strings.TrimPrefix(s.Key, entry.SubscriberPrefix), Subscriber: &session.Subscriber{Will: &will}})
}

var filling = make([]byte, allowanceBytes/16)

// exhaust uses up the allowance, without a change to the tenant's state.
func (a *alarm) exhaust() {
	a.checked = &entry.Tick{}
	for size, left := len(filling), allowanceBytes; size > 0 && left >= 0; {
		a.do(&entry.QueueDeclare{Ref: ref, Name: "filling", Arguments: filling[:size-1]})
		if a.passed {
			left -= size
		} else {
			size /= 8
		}
	}
}

// growingTables are the kinds of rows that an alarm does not limit, each with the reason.
var growingTables = map[string]string{
	"anonymous session": "consumers must be able to connect",
	"channel":           "likewise, and its deliveries come from the queues",
	"consumer":          "likewise",
	"delayed":           "a requeued message moves here from its queue",
	"counts of returns": "a requeued message gets these",
	"annotations":       "a dead letter gets these",
}

// checkGrowth runs a workload, and fails the test if the state grows by more than allowed bytes. Rows
// that exist may grow by a quarter, because their counters and timestamps change.
func (x *tenant) checkGrowth(name string, allowed int, run func()) {
	before := core.TableBytes(x.m)
	run()
	grown := map[string]int{}
	total := 0
	for table, bytes := range core.TableBytes(x.m) {
		if excess := bytes - before[table]*5/4; excess > 0 && growingTables[table] == "" {
			grown[table] = excess
			total += excess
		}
	}
	if total > allowed {
		x.t.Errorf("%s: during an alarm the state has grown by %d bytes, of which %d are allowed: %v", name, total, allowed, grown)
	}
}

// checkUnderAlarm runs a workload three times. Under an alarm from the start, it must stay within
// the allowance. If that is used up, it must add nothing, even if its state was built before the alarm.
func (l *load) checkUnderAlarm(t *testing.T, n int, seed uint64) {
	const remainderBytes = 1 << 10 // of an allowance that has no room for another object
	name := fmt.Sprintf("%s (-work-seed %d)", l.name, seed)
	build := func(x *tenant, n int) func() { return l.build(x, n, rand.New(rand.NewPCG(seed, 0))) }

	x := newTenant(t, entry.Level)
	x.raiseAlarm()
	x.checkGrowth(name, allowanceBytes, func() { build(x, 10*n)() })

	x = newTenant(t, entry.Level)
	x.raiseAlarm().exhaust()
	x.checkGrowth(name+", without an allowance", remainderBytes, func() { build(x, n)() })

	x = newTenant(t, entry.Level)
	run := build(x, n)
	x.raiseAlarm().exhaust()
	x.checkGrowth(name+", built before", remainderBytes, run)
}

// exemptFromAlarms are the workloads that no client's session causes, each with the reason.
var exemptFromAlarms = map[string]string{
	restoreLoad.name: "the restore of a vhost waits for the end of an alarm by itself",
}

func TestNoLoadGrowsTheStateDuringAnAlarm(t *testing.T) {
	eachLoad(t, func(l *load, n int, seed uint64) {
		if exemptFromAlarms[l.name] == "" {
			l.checkUnderAlarm(t, n, seed)
		}
	})
}

// The allowance belongs to a node, so the devices may find it used up at the node to which they turn.
func TestDevicesResumeAndDrainDuringAnAlarmAfterAnyInterruption(t *testing.T) {
	const devices = 20
	will := topicRecord("wills", "offline")
	events := map[string]event{"node restart": nodeRestart, "failover": failover, "move": vhostMoved}
	for _, name := range slices.Sorted(maps.Keys(events)) {
		x := newTenant(t, entry.Level)
		parkDevices(x, devices)
		x.do(broadcast)
		events[name].do(x)
		x.control(&entry.NodeUp{Node: 1, Nonce: 9})
		a := x.raiseAlarm()
		a.exhaust()
		for i := range devices {
			x.do(&entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + deviceName(i), Expiry: 60})
			again := deviceSubscribes(i, "all", false)
			again.Ref = x.attached
			x.do(&entry.SubscriberOpen{Ref: x.attached, Will: will}, again)
		}
		if got := x.effects[core.EffectDelivered]; got != devices || a.refused > 0 {
			t.Errorf("%s: %d of %d devices got their message, and %d commands were refused", name, got, devices, a.refused)
		}
		x.do(attachSubscriber("new"), &entry.SubscriberOpen{Ref: x.attached, Will: will})
		if a.refused != 2 {
			t.Errorf("%s: %d commands were refused, want a new session and a second will", name, a.refused)
		}
	}
}
