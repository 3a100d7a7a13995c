package state

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/framestest"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/ledger"
	"github.com/understudy-mq/understudy/internal/facts"
)

// A script's case is "run", with the fields of Sizes that differ, and steps with semicolons between them. A step is an
// event with the fields that are set, or one of the words in script.step. "b:" before it names a second session, and "r:" a
// rescue. Sessions begin linked to a node that takes pieces. The output has what each step causes, and in brackets what it
// changes of the status. ">" marks frames for the node, and "<" those for the application.
//
// Frames are written as in package framestest, and the offset "end" is the end of the input.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			x := &script{now: time.Unix(1e9, 0), sessions: map[string]*Session{}}
			x.shared.Limit = 1 << 20
			x.shared.Sizes = DefaultSizes
			for _, arg := range d.CmdArgs {
				x.set(&x.shared.Sizes, arg.String())
			}
			var out strings.Builder
			for step := range strings.FieldsFuncSeq(d.Input, func(r rune) bool { return r == ';' || r == '\n' }) {
				if result := x.run(strings.TrimSpace(step)); result != "" {
					fmt.Fprintf(&out, "%s: %s\n", strings.TrimSpace(step), result)
				}
			}
			return out.String()
		})
	})
}

type script struct {
	shared   Shared
	sessions map[string]*Session
	s        *Session
	now      time.Time

	stuck, whole bool  // the application reads nothing; the node takes no pieces
	err          error // of the last event that had one
	said         []any
}

// view is what the driver and the other sessions can see of a session.
type view struct {
	Phase, App, Input                                                    string
	Kept, Outage, Reopened, AtRisk, Writing, AwaitsMemory, AwaitsTurn    bool
	Noticed, Repeating, Repeats, Unstored, Holds, StopsReading, Unserved bool
	Parting, Released, Consumers, Claimed, Output                        int64
}

func (x *script) view() view {
	s, m := x.s, &x.shared
	status := s.Status()
	return view{
		strings.Fields("Opening Linked Searching Resending Orphaned LockedOut Kept Ended")[status.Phase],
		strings.Fields("Listening Dismissed Unwritable Gone")[status.Application], strings.Fields("Flowing Full Held Closed")[status.Input],
		s.in.First < s.in.End, !status.Outage.IsZero(), status.Reopened, status.AtRisk, status.Writing, status.AwaitsMemory,
		status.AwaitsTurn,
		!s.Hidden(), s.Repeating(), s.Repeats(false), s.Phase() == Kept && s.Unstored(), s.Hold() > 0, !s.ReadsNode(false),
		s.Unserved(x.now) > time.Minute, m.Parting.Load(), m.released.Load(), m.consumers.Load(), m.claimed.Load(), m.Output.Load(),
	}
}

func (x *script) run(step string) string {
	name := "a"
	if len(step) > 2 && step[1] == ':' {
		name, step = step[:1], step[2:]
	}
	if x.s = x.sessions[name]; x.s == nil && step != "whole" {
		x.s = New(&x.shared, "", "")
		if name == "r" {
			x.s = NewOwn(&x.shared, "", "", Peer{}, true)
		}
		x.sessions[name] = x.s
		x.step("Opened HearsBlocked")
	}
	if x.s != nil && x.s.phase == Opening && step != "Stop" { // only a stop may precede the first link
		x.step("Greeting")
		x.step("Resumed")
		x.pass(&Marked{Earlier: new(Batch), Pieces: !x.whole})
	}
	if x.whole = x.whole || step == "whole"; step == "whole" {
		return ""
	}
	before := x.view()
	x.said = nil
	x.step(step)
	changes := framestest.Changes(before, x.view())
	return facts.Result(facts.Result(x.said...), facts.If(changes != "", "["+changes+"]"))
}

func (x *script) step(step string) {
	name, argument, _ := strings.Cut(step, " ")
	switch name {
	case "send":
		x.pass(&Received{Bytes: framestest.Encode(argument)})
	case "stored", "replicated":
		x.step(facts.Result("Marked Read=end Stored=end", facts.If(name == "replicated", "Replicated=end"), argument))
	case "cut":
		x.pass(Unlinked{})
		x.pass(Interrupted{Since: x.now})
	case "resume":
		x.step("Greeting")
		x.step("Resumed " + argument)
	case "finish": // with the last error
		x.pass(Finished{Err: x.err})
	case "closed":
		x.pass(Finished{Err: ErrClosed})
	case "forced":
		x.pass(Finished{Err: frames.Forced("by the broker")})
	case "stuck", "reads":
		x.stuck = name == "stuck"
	case "status":
		status := x.s.Status()
		status.Outage = time.Time{}
		x.said = append(x.said, framestest.Changes(Status{}, status), facts.If(x.s.Link().Unread, "Unread"),
			facts.If(x.s.Repeats(true), "Repeats"))
	case "full": // other sessions take so many more bytes
		x.shared.Input.Add(int64(facts.Value(argument).Number()))
	case "limit":
		x.shared.Limit = int64(facts.Value(argument).Number())
	case "undecided":
		x.shared.Results.Undecided.Add(1)
	case "wait":
		for i := range facts.Value(argument).Duration() / time.Second {
			x.now = x.now.Add(time.Second)
			said := len(x.said)
			x.pass(Tick{})
			if len(x.said) > said {
				x.said[said] = fmt.Sprintf("@%ds %v", i+1, x.said[said])
			}
		}
	default:
		x.event(name, argument)
	}
}

func (x *script) event(name, fields string) {
	rescue := NewOwn(new(Shared), "", "", Peer{}, true)
	for _, e := range []Event{
		&Opened{}, &Left{}, &HalfClosed{}, &Greeting{}, &Resumed{new(exact.Resumed)}, &Unlinked{}, &Recovered{}, &Written{}, &Skipped{},
		&Marked{Earlier: new(Batch), Mark: exact.Mark{Received: x.s.at.received}}, &Close{}, &Stop{}, &Abandoned{}, &Broken{}, &Refused{},
		&Abort{}, &LoginRefused{}, &Rescued{To: rescue}, &Unrescued{}, &Watched{}, &Resend{}, &HoldEnded{}, &ResultsLost{}, &Announced{},
		&Gathered{},
	} {
		if reflect.TypeOf(e).Elem().Name() == name {
			for field := range strings.FieldsSeq(fields) {
				x.set(e, field)
			}
			if taken := x.pass(e).Taken; taken > 0 {
				x.said = append(x.said, "moves", taken)
			}
			return
		}
	}
	panic("no event " + name)
}

func (x *script) set(to any, field string) {
	name, text, _ := strings.Cut(field, "=")
	switch v := reflect.ValueOf(to).Elem().FieldByName(name); v.Interface().(type) {
	case bool:
		v.SetBool(true)
	case string:
		v.SetString(text)
	case []byte:
		v.SetBytes(framestest.Encode(text))
	case []ledger.Reply:
		f := frames.First(framestest.Encode(text))
		v.Set(reflect.ValueOf([]ledger.Reply{{Channel: f.Channel, ID: f.ID()}}))
	case time.Duration:
		v.SetInt(int64(facts.Value(text).Duration()))
	default:
		if text == "end" {
			text = fmt.Sprint(x.s.in.End)
		}
		v.Set(reflect.ValueOf(facts.Value(text).Number()).Convert(v.Type()))
	}
}

// pass passes an event, and carries out its actions as the driver does.
func (x *script) pass(e Event) Actions {
	a := x.s.Step(e, x.now)
	say := func(holds bool, parts ...any) {
		if holds {
			x.said = append(x.said, facts.Result(parts...))
		}
	}
	for i, name := range strings.Fields("Disconnect Linger BreakLink Served Noticed Keep Forgotten CloseWorkers") {
		say(a.Do&(Disconnect<<i) != 0, name)
	}
	for _, r := range a.Reports {
		kind := strings.Fields("Discarded Lost BadInput Overflow AtRisk Unread RefusedResend Continued")[r.Kind]
		say(true, kind+facts.If(r.Count > 0, fmt.Sprint("=", r.Count)))
	}
	say(a.Secret != nil, "secret", string(a.Secret))
	if a.Err != nil {
		x.err = a.Err
		why, ok := errors.AsType[*frames.Closure](a.Err)
		say(true, "error("+frames.Reason(a.Err)+")", facts.If(ok && why.Rescues, "rescues"), facts.If(ok && why.LockedOut, "locked-out"))
	}
	written := bytes.Join(a.Frames, nil)
	if a.Do&WriteNow != 0 {
		written = e.(*Marked).Frames
	}
	text := strings.NewReplacer("publish,header1,body1", "message", " Version=2", "").Replace(framestest.Describe(written))
	say(len(written) > 0, map[bool]string{true: "<", false: ">"}[a.Do&(Write|WriteNow) != 0]+text)
	switch {
	case a.Do&WriteNow != 0:
		x.pass(&WrittenNow{Frames: written, Bytes: map[bool]int{false: len(written)}[x.stuck]})
	case a.Do&Write != 0 && !x.stuck:
		x.pass(Written{Bytes: len(written)})
	}
	if a.Do&BreakLink != 0 {
		x.pass(Unlinked{})
	}
	for first := true; a.Do&Send != 0 && len(x.pass(&Sending{First: first}).Frames) > 0; first = false {
	}
	return a
}
