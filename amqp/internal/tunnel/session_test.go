package tunnel

import (
	"fmt"
	"io"
	"net"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session"
)

// rig is the sidecar, the node and the endpoint of one session. It records what each of them gets.
type rig struct {
	got         chan string
	s           *Session
	pipe        *Pipe
	stored      chan bool
	answered    func(*exact.Answer)
	revocations uint64
	whole       bool
	memory      atomic.Int64
}

func (r *rig) note(text string)            { r.got <- text }
func (*rig) Opened() *exact.Opened         { return &exact.Opened{Group: 2, Session: 5} }
func (r *rig) AwaitStored() bool           { return <-r.stored }
func (*rig) ExcusesSilence() bool          { return false }
func (r *rig) Revocations() uint64         { return r.revocations }
func (r *rig) RenewCredit()                { r.note("credit") }
func (r *rig) TakesPieces() bool           { return !r.whole }
func (r *rig) Expect(n uint64, waits bool) { r.note(fmt.Sprintf("expect(%d,%v)", n, waits)) }
func (r *rig) Events(e []session.Event)    { r.note(fmt.Sprint("events", len(e))) }
func (r *rig) Closed(why *session.Error)   { r.note("closed(" + why.Text + ")") }
func (*rig) Ending() bool                  { return false }

func (r *rig) Ask(q exact.Query, _ bool, answered func(*exact.Answer)) func() {
	r.note("ask(" + q.Name + ")")
	r.answered = answered
	return func() {}
}

// read records the frames that the sidecar gets. It shows the bodies, and names the methods.
func (r *rig) read() {
	b := make([]byte, 1<<10)
	for {
		n, err := r.pipe.Read(b)
		if err != nil {
			r.note(">" + err.Error())
			return
		}
		var f wire.Frame
		for rest := b[:n]; len(rest) > 0; rest = rest[n:] {
			n, _ = wire.Parse(rest, 1<<10, &f)
			switch id, _, _ := wire.SplitMethod(f.Payload); {
			case f.Type == wire.FrameBody:
				r.note(">" + string(f.Payload))
			case f.Type == wire.FrameMethod && id.Class() == exact.Class:
				r.note(">extension")
			case f.Type == wire.FrameMethod:
				r.note(">" + id.String())
			}
		}
	}
}

var nodeMethods = map[string]wire.Method{
	"reply": &wire.AccessRequestOk{}, "secret-ok": &wire.ConnectionUpdateSecretOk{}, "close-ok": &wire.ConnectionCloseOk{},
	"open-ok": &wire.ChannelOpenOk{}, "forced": &wire.ConnectionClose{ReplyCode: wire.ReplyConnectionForced, ReplyText: "forced"},
	"not-allowed": &wire.ConnectionClose{ReplyCode: wire.ReplyNotAllowed, ReplyText: "not-allowed"},
}

// do carries out a word. Each runs in its own goroutine, because the front end's calls wait for the node.
func (r *rig) do(word string, value facts.Value) {
	s, ref := r.s, entry.Ref{Channel: 1}
	returned := func(result ...any) { r.note(word + ":" + facts.Result(result...)) }
	switch word {
	case "open":
		s.Do(&entry.ChannelOpen{Ref: ref})
		_ = s.Flush()
	case "detach-link":
		s.Do(&entry.ChannelClose{Ref: ref, Reply: true})
	case "piece":
		s.Piece(1, frontend.Piece{Data: []byte(value), Before: 1, Rest: 2})
	case "publish":
		s.Publish(1, false, value == "last", &message.Record{Body: []byte(value)})
		_ = s.Flush()
	case "await":
		returned(s.AwaitApplied())
	case "close":
		returned(s.Close())
	case "detach":
		s.Detach()
	case "refresh":
		returned(s.app.Refresh("secret"))
	case "forbids":
		returned(s.Forbids(&message.Record{Exchange: []byte(value)}))
	case "queue":
		_, exists := s.Look().Queue("/", string(value))
		returned(exists)
	case "sent":
		returned(s.Sent(0, int(value.Number())))
	case "keep":
		s.app.Keep(int64(value.Number()))
	case "stored":
		r.stored <- value != "never"
	case "answer":
		r.answered(&exact.Answer{Yes: value == "", Text: string(value)})
	case "revoked":
		r.revocations++
	case "whole":
		r.whole = true
	case "memory":
		returned(r.memory.Load())
	case "dropped":
		_ = r.pipe.Close()
	case "garbage":
		_, _ = r.pipe.Write([]byte{wire.FrameBody, 0, 1, 0, 0, 0, 0, 0xCE})
	default:
		_, _ = r.pipe.Write(wire.AppendMethod(nil, 0, nodeMethods[word]))
	}
}

func TestASessionPromisesOnlyWhatANodeHasStored(t *testing.T) {
	const asked, forced = ">access.request", "closed(forced)"
	facts.Table{
		"await":                    asked,
		"await reply":              asked, // a job would otherwise be settled before its result is stored
		"await reply stored":       asked + " await:true",
		"await reply stored=never": asked + " await:false",
		"await forced":             asked + " ...await:false...",
		"close await":              ">connection.close await:false",
		"close open":               ">connection.close",
		"close close-ok":           ">connection.close close: >EOF",
		"close forced":             ">connection.close close:forced >EOF",
		"open open-ok":             ">channel.open events1",
		"forced open-ok forced":    forced,
		"forced close":             forced + " close:forced >EOF",
		"detach open open-ok":      ">EOF",
		"dropped open":             "closed(sidecar: the connection was dropped) >EOF",
		"garbage":                  "closed(sidecar: the node has sent a malformed frame)",

		"refresh secret-ok":   ">connection.update-secret refresh:",
		"refresh not-allowed": ">connection.update-secret refresh:not-allowed",
		"refresh forced":      ">connection.update-secret ...give-up...",

		"forbids=x answer forbids=x forbids=y": "ask(x) forbids: forbids: ask(y)",
		"forbids=x answer=no forbids=x":        "ask(x) forbids:no ask(x)",
		"forbids=x answer revoked forbids=x":   "ask(x) forbids: ask(x)",
		"forbids=x answer second forbids=x":    "ask(x) forbids: ask(x)",
		"queue=q answer=no queue=q queue=r":    "ask(q) queue:false queue:false ask(r)",
		"queue=q answer open queue=q":          "ask(q) queue:true >channel.open ask(q)",
		"queue=q forced open publish=m":        "ask(q) " + forced + " give-up queue:true >basic.publish >m", // without the open

		"piece=a publish=last":                             "expect(2,false) >basic.publish >extension >basic.publish >extension",
		"whole piece=a piece=b memory publish=last memory": "expect(3,true) expect(3,false) memory:2 >basic.publish >a >b >last memory:0",
		"whole piece=a publish=m memory":                   "expect(3,true) >basic.publish >m memory:1",
		"whole piece=a detach-link memory":                 "expect(3,true) memory:0",
		"sent=10 keep=30 sent=0":                           "sent:false release:20 release:10 sent:false",
		"whole piece=a detach memory":                      "expect(3,true) >EOF memory:0",
		"sent=99 sent=100 memory sent=0 sent=0 memory":     "sent:false sent:true memory:100 credit sent:false sent:false memory:0",
	}.Check(t, func(situation string) (result string) {
		replay.Test(t, func(t *testing.T) {
			r := &rig{got: make(chan string, 99), stored: make(chan bool, 1)}
			a := NewApplication(new(net.TCPConn), Memory{Input: &r.memory, Output: &r.memory, Share: func() int { return 100 }})
			a.memory.Release = func(bytes int64) { r.note(fmt.Sprint("release:", bytes)) }
			a.ReadAhead, a.Close = func() func() { return func() {} }, func(*session.Error) { r.note("give-up") }
			r.s, r.pipe = a.NewSession()
			if err := r.s.Attach(r, r); err != nil {
				t.Fatal(err)
			}
			go r.read()
			for word, value := range facts.Words(situation) {
				if word == "second" {
					time.Sleep(time.Second)
					continue
				}
				go r.do(word, value)
				synctest.Wait()
				var frames, others []any // their goroutines have no order
				for range len(r.got) {
					if text := <-r.got; text[0] == '>' {
						frames = append(frames, text)
					} else {
						others = append(others, text)
					}
				}
				result = facts.Result(result, facts.Result(others...), facts.Result(frames...))
			}
			close(r.stored)
			_ = r.pipe.Close()
		})
		return result
	})
}

// Each command is tried with each of its flags, so that no two fields can change places.
func TestANodeBuildsTheCommandThatTheFrontEndHasMade(t *testing.T) {
	ref, tag, table := entry.Ref{Channel: 3}, frontend.LinkTag, message.AppendTable(nil, message.Table{{Key: "x-a", Value: "b"}})
	binding := entry.Binding{Ref: ref, Destination: "to", Source: "from", Key: "key", Arguments: table}
	modify := &entry.Modify{Settle: entry.Settle{Ref: ref, Outcome: entry.Modified, First: 7, Last: 7}, Until: 9, Remarks: table}
	released := entry.Settle{Ref: ref, First: 1, Last: 2, Outcome: entry.Released}
	twice := entry.Append(entry.Append(nil, modify), modify)
	for cmd, flags := range map[entry.Addressed]string{
		&entry.QueueDeclare{Ref: ref, Name: "q", Arguments: table}:                   "Passive Durable AutoDelete Exclusive NoWait",
		&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: "topic", Arguments: table}: "Passive Durable AutoDelete Internal NoWait",
		&entry.QueueBind{Binding: binding}:                                           "NoWait",
		&entry.QueueUnbind{Binding: binding}:                                         "NoWait",
		&entry.ExchangeBind{Binding: binding}:                                        "NoWait",
		&entry.ExchangeUnbind{Binding: binding}:                                      "NoWait",
		&entry.QueuePurge{Ref: ref, Name: "q"}:                                       "NoWait",
		&entry.QueueDelete{Ref: ref, Name: "q"}:                                      "IfUnused IfEmpty NoWait",
		&entry.ExchangeDelete{Ref: ref, Name: "x"}:                                   "IfUnused NoWait",
		&entry.Consume{Ref: ref, Queue: "q", Tag: tag, Arguments: table}:             "NoAck NoWait",
		&entry.Cancel{Ref: ref, Tag: tag}:                                            "NoWait",
		&entry.Qos{Ref: ref, Prefetch: 4}:                                            "",
		&entry.Recover{Ref: ref}:                                                     "NoWait",
		&entry.Credit{Ref: ref, Count: 4}:                                            "Drain Echo",
		&entry.Browse{Ref: ref, Queue: "q", After: []byte{1}, Count: 4}:              "",
		&entry.SessionStatus{Ref: ref}:                                               "",
		&entry.Modify{Settle: released}:                                              "",
		&entry.Discharge{Ref: ref, Settled: twice}:                                   "",
		modify: "",
	} {
		for flag := range strings.SplitSeq(" "+flags, " ") {
			field := reflect.ValueOf(new(false)).Elem()
			if flag != "" {
				field = reflect.ValueOf(cmd).Elem().FieldByName(flag)
			}
			field.SetBool(true)
			if got, err := carry(cmd, 2); err != nil || string(entry.Append(nil, got)) != string(entry.Append(nil, cmd)) {
				t.Errorf("%+v has become %+v: %v", cmd, got, err)
			}
			field.SetBool(false)
		}
	}
}

// carry passes a command to a node. group is that of any other session which the command names.
func carry(cmd entry.Addressed, group uint64) (entry.Addressed, error) {
	var f wire.Frame
	if n, _ := wire.Parse(appendCommand(nil, cmd, func(uint64) uint64 { return group }), FrameBytesMax, &f); n == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	id, args, _ := wire.SplitMethod(f.Payload)
	return Client{User: "ann", Group: 2}.Command(f.Channel, id, args)
}

func TestANodeRefusesWhatNoFrontEndWouldSend(t *testing.T) {
	remarks := func(key string) []byte { return message.AppendTable(nil, message.Table{{Key: key, Value: "b"}}) }
	all := entry.Settle{Outcome: entry.Accepted | entry.Settled, Multiple: true}
	for i, cmd := range []entry.Addressed{
		&entry.QueueDeclare{Name: "another user's", Generated: true},
		&entry.QueueDeclare{Arguments: []byte{1}},
		&entry.Credit{Count: 1 << 63},
		&entry.Browse{After: make([]byte, cursorBytesMax+1)},
		&entry.Modify{Settle: entry.Settle{Outcome: entry.Accepted, First: 2, Last: 1}},
		&entry.Modify{Settle: entry.Settle{Outcome: entry.Accepted, Multiple: true}},
		&entry.Modify{Settle: entry.Settle{Outcome: entry.Accepted}, Until: 1},
		&entry.Modify{Settle: entry.Settle{Outcome: entry.Modified, Last: 1}, Remarks: remarks("x-a")},
		&entry.Modify{Settle: entry.Settle{Outcome: entry.Modified}, Remarks: remarks("a")},
		&entry.Modify{Settle: entry.Settle{Outcome: entry.Modified}, Remarks: []byte{1}},
		&entry.Discharge{Settled: entry.Append(nil, &entry.Modify{Settle: all})},
	} {
		if got, err := carry(cmd, 2); err == nil {
			t.Errorf("command %d has become %+v", i, got)
		}
	}
	part := entry.Append(nil, &entry.Modify{Settle: entry.Settle{Ref: entry.Ref{Session: 5, Channel: 1}, Outcome: entry.Accepted}})
	for group, keeps := range map[uint64]bool{2: true, 3: false} { // after a vhost's move, the id could name another session
		got, err := carry(&entry.Discharge{Settled: part}, group)
		if err != nil || (string(got.(*entry.Discharge).Settled) == string(part)) != keeps {
			t.Errorf("a settlement in group %d has become %+v: %v", group, got, err)
		}
	}
}

func TestTheFrontEndGetsTheEventThatTheNodeHasDescribed(t *testing.T) {
	for _, kind := range eventTypes {
		e := session.Event{
			Kind: kind.kind, Command: kind.command, Channel: 1, Tag: 2, Count: 3, Messages: 4, Name: frontend.LinkTag, Text: "text",
			Code: core.CodeNotFound, NoAck: true, Resent: true,
		}
		e.Number = 5
		switch e.Kind {
		case core.EffectReading:
			continue
		case core.EffectNacked:
			e.Name = "queue"
		case core.EffectStatus:
			e.Status = &core.SessionStatus{Channels: []core.ChannelStatus{{InFlight: []uint64{6, 7}}}}
		}
		var x exact.Event
		var got session.Event
		if !Describe(&x, &e) || !eventOf(&got, 1, &x) || !reflect.DeepEqual(got, e) {
			t.Errorf("%+v has become %+v", e, got)
		}
	}
}
