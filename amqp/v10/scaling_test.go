package v10

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// workloads are client activities whose size grows with n.
var workloads = map[string]func(w *workload, n int){
	"links":      func(w *workload, n int) { w.attachMany(n, wire.Source{}) },
	"kept links": func(w *workload, n int) { w.attachMany(n, wire.Source{ExpiryPolicy: "never"}) },
	"stolen termini": func(w *workload, n int) {
		for _, l := range w.attachMany(n, wire.Source{ExpiryPolicy: "never"}) {
			w.session.termini[l.channel].Closed(&session.Error{Taken: true})
		}
	},
	"sessions that end": func(w *workload, n int) {
		w.attachMany(n, wire.Source{})
		for range n {
			w.input(9, &wire.Begin{}, nil)
			w.input(9, &wire.End{}, nil)
		}
	},
	"echoes": func(w *workload, n int) {
		w.attachMany(n, wire.Source{})
		w.attachSender(1, &wire.Target{Address: amqp10.Append(nil, "q")})
		for range n {
			w.input(8, &wire.Flow{Handle: wire.Some(1), Echo: true}, nil)
		}
	},
	"detaches with unsettled deliveries": func(w *workload, n int) {
		w.detachAll(w.deliver(w.attachMany(n, wire.Source{DefaultOutcome: accepted}), 40))
	},
	"detaches behind a closed window": func(w *workload, n int) {
		w.input(0, &wire.Flow{}, nil)
		w.detachAll(w.deliver(w.attachMany(n, wire.Source{}), 10))
	},
	"one disposition over many links": func(w *workload, n int) {
		w.deliver(w.attachMany(n, wire.Source{}), 1)
		w.input(0, &wire.Disposition{Receiver: true, Last: wire.Some(1 << 20), State: accepted}, nil)
	},
	"dispositions over a settled range": func(w *workload, n int) {
		w.deliver(w.attachMany(1, wire.Source{}), 1)
		w.receiver.sessions[0].deliveries.next += int64(n) * pageSize
		for range n {
			w.input(0, &wire.Disposition{Receiver: true, First: 1, Last: wire.Some(1 << 30), Settled: true, State: accepted}, nil)
		}
	},
	"transactions": func(w *workload, n int) {
		declare, _ := amqp10.Parse(wire.Append(nil, &wire.Declare{}))
		for handle := range uint32(n) {
			w.attachSender(handle, &wire.Coordinator{})
			w.input(8, &wire.Transfer{Handle: handle, DeliveryID: wire.Some(handle)},
				amqp10.AppendSection(nil, amqp10.SectionValue, declare))
		}
		w.wantCount("transactions", len(w.transactions), n)
		w.input(8, &wire.End{}, nil)
	},
	"frames of one message": func(w *workload, n int) {
		w.attachSender(0, &wire.Target{Address: amqp10.Append(nil, "q")})
		b := amqp10.AppendSection(nil, amqp10.SectionData, make(amqp10.Binary, 10*n))
		for i := range b {
			w.input(8, &wire.Transfer{DeliveryID: wire.Some(0), More: i+1 < len(b)}, b[i:i+1])
		}
		w.wantCount("messages", int(w.receiver.sessions[8].links[0].unsettled.take(2).count), 1)
	},
	"unsettled map": func(w *workload, n int) {
		var held amqp10.Map
		for i := range n {
			held = append(held, amqp10.Pair{Key: amqp10.Binary(fmt.Sprintf("%08d", i))})
		}
		source := &wire.Source{Address: amqp10.Append(nil, "q"), Timeout: 10}
		w.input(0, &wire.Attach{Name: "l", Receiver: true, Source: wire.Append(nil, source), Unsettled: amqp10.Append(nil, held)}, nil)
		w.wantCount("links", len(w.receiver.sessions[0].links), 1)
	},
	"annotations x-last-death-N": func(w *workload, n int) { w.render(n, "x-last-death-", nil) },
	"annotations and remarks": func(w *workload, n int) {
		var remarks message.Table
		for i := range n {
			remarks = append(remarks, message.Field{Key: fmt.Sprint("x-remark-", i), Value: true})
		}
		w.render(n, "x-own-", &core.Extra{Remarks: message.AppendTable(nil, remarks)})
	},
}

// workload drives the reading and the writing half of a connection, with AMQP 1.0 sessions on
// channels 0 and 8.
type workload struct {
	*rig
	t *testing.T
}

// flushable is a fake session that ignores commands. It can also serve as the separate session of a
// resumable link.
type flushable struct{ silentSession }

func (flushable) Attachment() entry.Ref { return entry.Ref{Session: 1} }
func (flushable) Flush() error          { return nil }
func (flushable) FlushLater() error     { return nil }
func (flushable) Detach()               {}
func (flushable) Grant() session.Grant  { return session.Grant{State: core.StateResumed} }
func (flushable) Close() error          { return nil }
func (flushable) End()                  {}
func (flushable) Attach(session.Attach, endpoint.Info) (endpoint.Session, error) {
	return flushable{}, nil
}
func (flushable) Join(session.Attach, session.Endpoint) (endpoint.Session, error) {
	return flushable{}, nil
}

func newWorkload(t *testing.T) *workload {
	opts := &endpoint.Options{}
	opts.EnsureDefaults()
	sh, log := &shared{Status: &endpoint.Status{}}, slog.New(slog.DiscardHandler)
	r := newReceiver(opts, log, flushable{}, endpoint.NewOutbox(), sh, awaitOpen)
	r.call = func(f func(*receiver)) { f(r) }
	w := &workload{&rig{receiver: r, sender: newSender(log, sh, func() endpoint.Session { return flushable{} }, r.call, io.Discard)}, t}
	w.input(0, &wire.Open{ContainerID: "c", MaxFrameSize: 1 << 17}, nil)
	w.input(0, &wire.Begin{IncomingWindow: 1 << 30}, nil)
	w.input(8, &wire.Begin{IncomingWindow: 1 << 30}, nil)
	return w
}

// input feeds the connection one frame, as if it had arrived alone in a socket read.
func (w *workload) input(channel uint16, x wire.Composite, payload []byte) {
	b, at := wire.BeginFrame(nil, wire.TypeAMQP, channel)
	w.Input(append(wire.FinishFrame(wire.Append(b, x), at, len(payload)), payload...))
	if err := w.Flush(); err != nil || w.phase != running {
		w.t.Fatalf("the connection ends at %+v: %v", x, err)
	}
	w.exchange(w.t)
}

func (w *workload) reply(l *inLink, kind entry.Kind) {
	_ = w.Send([]session.Event{{Kind: core.EffectReply, Command: kind, Channel: l.channel}}, nil)
}

func (w *workload) wantCount(what string, got, want int) {
	if got != want {
		w.t.Fatalf("%d %s, want %d", got, what, want)
	}
}

// attachMany attaches n receivers to the session on channel 0.
func (w *workload) attachMany(n int, source wire.Source) (links []*inLink) {
	source.Address = amqp10.Append(nil, "q")
	for handle := range uint32(n) {
		w.input(0, &wire.Attach{Name: fmt.Sprint(handle), Handle: handle, Receiver: true, Source: wire.Append(nil, &source)}, nil)
		links = append(links, w.receiver.sessions[0].links[handle])
		w.reply(links[handle], entry.KindConsume)
	}
	return links
}

// attachSender attaches a sender to the session on channel 8.
func (w *workload) attachSender(handle uint32, target wire.Composite) {
	w.input(8, &wire.Attach{Name: fmt.Sprint(handle), Handle: handle, Target: wire.Append(nil, target)}, nil)
	w.reply(w.receiver.sessions[8].links[handle], entry.KindConfirmSelect)
}

func (w *workload) deliver(links []*inLink, each int) []*inLink {
	for _, w.consumer = range links {
		_ = w.Send(deliveries10(w.rig, each, 1), nil)
	}
	return links
}

func (w *workload) detachAll(links []*inLink) {
	for _, l := range links {
		w.input(0, &wire.Detach{Handle: l.handle, Closed: true}, nil)
		w.reply(l, entry.KindChannelClose)
	}
	w.wantCount("links", len(w.sender.links), 0)
	w.wantCount("bytes held", w.held, 0)
}

// render converts a message with n annotations for delivery.
func (w *workload) render(n int, prefix string, extra *core.Extra) {
	var annotations amqp10.Map
	for i := range n {
		annotations = append(annotations, amqp10.Pair{Key: amqp10.Symbol(fmt.Sprint(prefix, i)), Value: true})
	}
	r := message.Record{
		Form:     message.FormData,
		Sections: amqp10.AppendDataHead(amqp10.AppendSection(nil, amqp10.SectionMessageAnnotations, annotations), 0),
	}
	var h amqp10.Head
	err := amqp10.ParseSections(r.Sections, &h)
	if err == nil {
		r.Properties, err = convert.Properties(nil, &h, r.Form)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	var d convert.Delivery
	core.Render(&r, extra)
	if extra != nil {
		d.Remarks = extra.Remarks
	}
	w.wantCount("annotations", strings.Count(string(convert.Sections(nil, &r, nil, d)), prefix), n)
}

// workloadVariable names the workload that a child process runs, as SIZE,NAME.
const workloadVariable = "UNDERSTUDY_TEST_WORKLOAD"

// The work is counted in statements, by a build of this test with coverage counters. So a loop
// anywhere in the counted packages shows, and no counter has to be put there by hand.
func TestTenTimesTheInputCostsAtMostFifteenTimesTheSteps(t *testing.T) {
	if size, name, child := strings.Cut(os.Getenv(workloadVariable), ","); child {
		n, _ := strconv.Atoi(size)
		workloads[name](newWorkload(t), n)
		return
	}
	binary := filepath.Join(t.TempDir(), "counted")
	build := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-covermode=count",
		"-coverpkg=.,../convert,../endpoint,../../core", "-o", binary)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for name := range workloads {
		small, large := steps(t, binary, name, 100), steps(t, binary, name, 1000)
		if large > 15*small || large < 2*small {
			t.Errorf("%s: 100 cost %d steps and 1,000 cost %d, want 2 to 15 times as many", name, small, large)
		}
	}
}

// steps returns how many statements a workload executes.
func steps(t *testing.T, binary, name string, n int) (sum int) {
	t.Helper()
	profile := binary + ".out"
	run := exec.Command(binary, "-test.run=^"+t.Name()+"$", "-test.coverprofile="+profile)
	run.Env = append(os.Environ(), fmt.Sprintf("%s=%d,%s", workloadVariable, n, name))
	if out, err := run.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
	text, err := os.ReadFile(profile)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 3 { // block, statements, executions
			statements, _ := strconv.Atoi(f[1])
			executions, _ := strconv.Atoi(f[2])
			sum += statements * executions
		}
	}
	return sum
}
