package core_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

var relocations = coretest.NewWalks("relocate", "./core -run TestAMovedVhostEqualsItsOrigin", 4000, 400)

// relocation plays the node that moves the vhost "/". Both copies may be in one machine.
type relocation struct {
	from, to  *coretest.Driver
	origin    entry.CopyKey
	number    uint64
	fragments entry.Fragments
}

func (r *relocation) target() entry.CopyKey { return entry.CopyKey{ID: r.origin.ID, Copy: r.number} }

func (r *relocation) step(k entry.CopyKey, phase entry.CopyPhase) entry.Command {
	return &entry.CopyStep{CopyKey: k, Move: r.number, Phase: phase, Name: "/", Fragments: r.fragments}
}

func (r *relocation) progress() (info core.CopyInfo) {
	for _, x := range r.to.Machine.Copies(r.origin.ID) {
		if x.CopyKey == r.target() {
			info = x
		}
	}
	return info
}

func (r *relocation) contents(x *core.Excerpt) (commands []entry.Command) {
	vhost := r.progress().Vhost
	for _, c := range r.to.Machine.Unstaged(r.target(), x.Contents) {
		commands = append(commands, &entry.CopyContent{
			Vhost:   vhost,
			Copy:    r.number,
			Origin:  uint64(c.Loc),
			Content: r.from.Content(c.Loc, c.Size),
		})
	}
	return commands
}

// streamPart returns the command that makes a stream of the new copy more like its origin, if one is needed.
func (r *relocation) streamPart() []entry.Command {
	if r.progress().Imported != (entry.CopyCursor{}) {
		return nil
	}
	for _, end := range append(r.to.Machine.StreamEnds(r.target()), r.from.Machine.StreamEnds(r.origin)...) {
		have := r.to.Machine.StreamSegment(r.target(), core.StreamNext{Queue: end.Queue, Next: math.MaxUint64})
		next := r.from.Machine.StreamSegment(r.origin, core.StreamNext{Queue: end.Queue, Next: have.Next})
		if have.Stream != 0 && next.Stream != 0 && have.Next == next.Next {
			continue
		}
		part := core.StreamPart{
			Staged: have.Staged, Queue: end.Queue, Gone: next.Stream == 0, Floor: next.Floor, First: next.First, Bytes: next.Bytes,
		}
		for offset := max(have.Next, next.First); offset < next.Next; offset++ {
			_, _ = part.Add(message.Numbered{Offset: offset, Record: coretest.Record("", "s", nil, "body")}, 1)
		}
		return []entry.Command{&entry.CopyState{CopyKey: r.target(), State: part.State()}}
	}
	return nil
}

// next returns the commands that import the next excerpt, or none while the origin is still
// changing.
func (r *relocation) next() (commands []entry.Command, obstacle string) {
	at := r.progress()
	x := r.from.Machine.Excerpt(core.ExcerptRequest{
		CopyKey: r.origin, From: at.Imported, Move: r.number, Bindings: at.Bindings, Fragmented: r.fragments != "",
	})
	if !x.Found || x.Obstacle != "" {
		return nil, x.Obstacle
	}
	if part := r.streamPart(); part != nil {
		return part, ""
	}
	return append(r.contents(&x), &entry.CopyState{CopyKey: r.target(), From: at.Imported, To: x.Next, State: x.State}), ""
}

// relocate moves the vhost "/" from one state machine to another, and returns the obstacle, if any.
func relocate(from, to *coretest.Driver, fragments entry.Fragments) (obstacle string) {
	r := &relocation{from, to, entry.CopyKey{ID: "v1"}, 7, fragments}
	to.Audit = (*core.Machine).Audit
	to.Control(&entry.NodeUp{Node: 1, Nonce: 7}, r.step(r.target(), entry.CopyArriving))
	from.Control(r.step(r.origin, entry.CopyPaused))
	for r.progress().Phase == entry.CopyArriving {
		commands, obstacle := r.next()
		if commands == nil {
			return obstacle
		}
		to.Control(commands...)
	}
	to.Control(r.step(r.target(), entry.CopyServing))
	return ""
}

// The vhost moves repeatedly while the random commands of TestEverythingTogether run. Moves are
// cancelled at any step, and their commands are repeated.
func TestAMovedVhostEqualsItsOrigin(t *testing.T) {
	compared := map[string]int{}
	relocations.Run(func(seed uint64, operations int) {
		x := &storm{T: t, seed: seed, r: rand.New(rand.NewPCG(seed, 2)), walks: relocations, calm: calm{off: true}}
		x.d = coretest.NewOf(x, pick(x, core.New, core.NewFrugal, core.NewNarrow, core.NewSliced(600, 10)))
		x.d.Audit = (*core.Machine).Audit
		x.storm(0)
		r := &relocation{from: x.d, to: x.d, origin: entry.CopyKey{ID: "v1"}}
		for range operations {
			x.step()
			if x.coin(80) {
				r.number++
				for _, line := range x.relocate(r) {
					compared[strings.Fields(line)[0]]++
				}
			}
		}
		changePlaces(x.d)
	})
	for kind := range strings.FieldsSeq("queueRow consumerRow delayedRow channel publisher binding policy annotations content streamRow closedSegment position") {
		if relocations.Operations() >= 4000 && compared["[*core."+kind] == 0 {
			t.Errorf("no move had a %s", kind)
		}
	}
}

// relocate makes one move, and returns the lines that it has compared.
func (x *storm) relocate(r *relocation) []string {
	x.changeStreams()
	x.control(r.step(r.target(), entry.CopyArriving))
	early := x.d.Machine.Excerpt(core.ExcerptRequest{CopyKey: r.origin, Scope: core.ExcerptContents})
	x.control(append(r.contents(&early), r.step(r.origin, entry.CopyDraining))...)
	for x.coin(2) {
		x.control(append(r.streamPart(), &entry.Tick{})...)
		x.changeStreams()
	}
	x.step()
	x.control(r.step(r.origin, entry.CopyClosing))
	x.step()
	if x.coin(8) {
		x.control(r.step(r.origin, entry.CopyServing))
	}
	x.control(r.step(r.origin, entry.CopyPaused))
	var sent []entry.Command
	for cancel := x.coin(4); r.progress().Phase != entry.CopyArrived; {
		commands, obstacle := r.next()
		if obstacle != "" || (cancel && x.coin(15)) {
			x.control(r.step(r.target(), entry.CopyDiscarded), r.step(r.origin, entry.CopyServing))
			return nil
		}
		sent = append(append(sent, commands...), &entry.Tick{})
		x.control(append(commands, pick(x, sent...))...)
		if r.progress().Broken {
			x.Fatalf("the copy is broken")
		}
		if x.coin(5) {
			x.step()
		}
	}
	want := core.DescribeCopy(x.d.Machine, r.origin, x.d.Content)
	got := core.DescribeCopy(x.d.Machine, r.target(), x.d.Content)
	if !slices.Equal(want, got) {
		x.Fatalf("only the origin has\n%s\nand only the copy\n%s", without(want, got), without(got, want))
	}
	x.control(r.step(r.origin, entry.CopyRetired), r.step(r.target(), entry.CopyServing))
	x.step()
	x.control(r.step(r.origin, entry.CopyDiscarded))
	r.origin = r.target()
	return want
}

func without(lines, others []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) }), "\n")
}

// changeStreams fills, reads, truncates or deletes one of three streams.
func (x *storm) changeStreams() {
	name := pick(x, "stream 1", "stream 2", "stream 3")
	arguments := message.Table{{Key: "x-queue-type", Value: "stream"}, {Key: "x-stream-max-segment-size-bytes", Value: int32(1)}}
	x.entry(1, &entry.Attach{Vhost: "/", User: "u"})
	own := entry.Ref{Session: x.d.LastSession, Epoch: 1, Channel: 9}
	x.entry(1, &entry.ChannelOpen{Ref: own},
		&entry.QueueDeclare{Ref: own, Name: name, Durable: true, Arguments: message.AppendTable(nil, arguments)})
	for range x.one(5) {
		body := strings.Repeat("x", pick(x, 1, 1, 130<<10)) // a large one fills its segment
		x.entry(1, &entry.Publish{Ref: own, Record: coretest.Record("", name, nil, body)})
	}
	_, offset := x.d.Machine.StreamPlace("/", name, x.one(4))
	x.entry(1, pick[entry.Command](x,
		&entry.PositionSet{Ref: own, Stream: name, Name: x.fresh("reader"), Offset: offset},
		&entry.StreamTruncate{Ref: own, Name: name, Before: offset},
		&entry.StreamTruncate{Ref: own, Name: name, Before: offset},
		&entry.QueueDelete{Ref: own, Name: name}))
}

// The other group has a session with the id that the moved one had.
func TestAMovedSessionKnowsOnlyItsOwnDuplicates(t *testing.T) {
	send := func(d *coretest.Driver, vhost string, ids ...string) (ready int) {
		e := only(d.Batch(1, &entry.Attach{Vhost: vhost, Key: "k", Expiry: 60}), core.EffectAttached)[0]
		own := entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: 1}
		d.Batch(1, &entry.ChannelOpen{Ref: own}, &entry.QueueDeclare{Ref: own, Name: "q"})
		for _, id := range ids {
			d.Batch(1, &entry.Publish{Ref: own, DedupID: []byte(id), Record: coretest.Record("", "q", nil, id)})
		}
		return coretest.Queues(&d.Machine.View, vhost)[0].Ready
	}
	from, to := coretest.New(t), coretest.New(t)
	from.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
	to.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v2", Name: "other"})
	send(from, "/", "a")
	send(to, "other", "b")
	relocate(from, to, "")
	if got := []int{send(to, "/", "a"), send(to, "/", "b"), send(to, "other", "a")}; !slices.Equal(got, []int{1, 2, 2}) {
		t.Errorf("the queues had %v messages", got)
	}
}

func TestAMoveDropsNoMessageByALimit(t *testing.T) {
	from, to := started(t), coretest.New(t)
	limits := message.AppendTable(nil, message.Table{
		{Key: "x-queue-type", Value: "quorum"}, {Key: "x-max-length", Value: int32(4)}, {Key: "x-delivery-limit", Value: int32(0)},
	})
	from.Batch(1, &entry.QueueDelete{Ref: ref, Name: "q"}, &entry.QueueDeclare{Ref: ref, Name: "q", Durable: true, Arguments: limits})
	from.Batch(1, publish("1"), publish("2"), publish("3"), publish("4"), &entry.Get{Ref: ref, Queue: "q"})
	relocate(from, to, entry.FragmentsIn(1, 2, 3, 4))
	to.Control(&entry.Tick{})
	if q := coretest.Queues(&to.Machine.View, "/")[0]; q.Ready != 4 || to.Live() != 4 {
		t.Errorf("the fragment has %d of 4 messages, and %d references to contents", q.Ready, to.Live())
	}
}

func TestMessagesThatALossHasFlaggedStayFlaggedAfterAMove(t *testing.T) {
	for _, fragments := range []entry.Fragments{"", entry.FragmentsIn(1, 2)} {
		from, to := started(t), coretest.New(t)
		from.Batch(1, &entry.QueueDelete{Ref: ref, Name: "q"}, &entry.QueueDeclare{Ref: ref, Name: "q", Durable: true}, publish("0"))
		from.Control(&entry.Relax{On: true})
		from.Batch(1, &entry.Get{Ref: ref, Queue: "q"}, &entry.Settle{Ref: ref, Multiple: true}, publish("1"))
		from.Control(entry.PossibleLoss())
		relocate(from, to, fragments)
		if list, _, _ := to.Machine.Messages("/", "q", 0, 1); len(list) != 1 || !list[0].Redelivered {
			t.Errorf("with %d fragments the queue has %+v", fragments.Len(), list)
		}
	}
}

func TestACopyWithoutAContentNeverServes(t *testing.T) {
	d := started(t)
	d.Batch(1, publish("1"))
	r := &relocation{from: d, to: d, origin: entry.CopyKey{ID: "v1"}, number: 1}
	d.Control(r.step(r.target(), entry.CopyArriving), r.step(r.origin, entry.CopyPaused))
	commands, _ := r.next()
	d.Control(commands[1], r.step(r.origin, entry.CopyRetired), r.step(r.target(), entry.CopyServing))
	if x := r.progress(); !x.Broken || x.Phase != entry.CopyArriving {
		t.Errorf("the copy is %+v", x)
	}
}
