package core_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	groupKey      = "x-message-group-key"
	groupInFlight = "x-message-group-in-flight"
)

var groupWalks = coretest.NewWalks("groups", "./core -run TestMessageGroupsBehaveAsTheModel", 20_000, 400)

// TestMessageGroupsBehaveAsTheModel runs random programs against one queue with message groups. The
// model knows only the commands and the deliveries. Each delivery must be one that the rules allow,
// and no consumer may wait while they allow one.
func TestMessageGroupsBehaveAsTheModel(t *testing.T) {
	seen := map[string]int{}
	groupWalks.Run(func(seed uint64, operations int) {
		p := newGroupProgram(t, seed, seen)
		for range operations {
			p.step()
		}
		changePlaces(p.d)
	})
	for event := range strings.FieldsSeq("delivered again resent got empty retried expired dropped moved restarted shared passed") {
		if groupWalks.Operations() >= 20_000 && seen[event] < 20 {
			t.Errorf("only %d of the event %q", seen[event], event)
		}
	}
}

// groupMessage is a message of the model. It is ready if holder is nil and retryAt is 0.
type groupMessage struct {
	id               int
	key              string // "" for none
	expires, retryAt int64
	holder           *groupHolder
	tag              uint64
	deliveries       int
}

func (x *groupMessage) isReady() bool { return x.holder == nil && x.retryAt == 0 }

// groupHolder is a consumer, or the gets of a client.
type groupHolder struct {
	client   *groupClient
	tag      string
	prefetch int // 0 for gets, and for a consumer that was cancelled
}

// groupClient has one session with one channel, and at most one consumer.
type groupClient struct {
	ref            entry.Ref
	key            string // "" for an anonymous session
	away           bool
	consumer, gets *groupHolder
}

// groupModel is the rules of message groups.
type groupModel struct {
	limit    int
	messages []*groupMessage
	// passed has, for each group that any consumer could get, the groups that were served meanwhile.
	passed map[string]map[string]bool
	// mayDrain has the held groups that have had a reason to deliver no more until they are free.
	mayDrain map[string]bool
}

// next returns the message that a holder may get from each group. holder may be nil.
func (m *groupModel) next(holder *groupHolder) map[string]*groupMessage {
	next, flying, closed := map[string]*groupMessage{}, map[string]int{}, map[string]bool{}
	for _, x := range m.messages {
		switch {
		case x.isReady():
			next[x.key] = cmp.Or(next[x.key], x)
		case x.key != "":
			flying[x.key]++
			closed[x.key] = closed[x.key] || x.retryAt != 0 || x.holder != holder || flying[x.key] >= m.limit || next[x.key] != nil
		}
	}
	maps.DeleteFunc(next, func(key string, _ *groupMessage) bool { return closed[key] })
	return next
}

// due is next without the groups that may be draining.
func (m *groupModel) due(holder *groupHolder) map[string]*groupMessage {
	next := m.next(holder)
	maps.DeleteFunc(next, func(key string, _ *groupMessage) bool { return m.mayDrain[key] })
	return next
}

// followsRequeue reports whether a message's group has an earlier ready message, or a retry.
func (m *groupModel) followsRequeue(x *groupMessage) bool {
	return x.key != "" && slices.ContainsFunc(m.messages, func(other *groupMessage) bool {
		return other.key == x.key && (other.retryAt != 0 || (other.isReady() && other.id < x.id))
	})
}

func (m *groupModel) heldBy(is func(*groupHolder) bool) []*groupMessage {
	return slices.DeleteFunc(slices.Clone(m.messages), func(x *groupMessage) bool { return x.holder == nil || !is(x.holder) })
}

func (m *groupModel) remove(gone func(*groupMessage) bool) (n int) {
	n = len(m.messages)
	m.messages = slices.DeleteFunc(m.messages, gone)
	return n - len(m.messages)
}

// groupProgram is one random run.
type groupProgram struct {
	*storm
	groupModel
	retry, ttl int64 // in milliseconds; 0 for none
	maxLength  int
	inTick     bool
	clients    []*groupClient
	move       relocation
	seen       map[string]int
}

func newGroupProgram(t *testing.T, seed uint64, seen map[string]int) *groupProgram {
	x := &storm{T: t, seed: seed, r: rand.New(rand.NewPCG(seed, 2)), walks: groupWalks}
	x.d = coretest.New(x)
	x.d.Audit = (*core.Machine).Audit
	p := &groupProgram{storm: x, seen: seen, retry: pick(x, int64(0), 50), ttl: pick(x, int64(0), 0, 300), maxLength: 1000}
	if p.retry == 0 && x.coin(2) { // the model ends the retries of a Tick at once, and cannot tell which ones overflow
		p.maxLength = 6
	}
	p.limit = pick(x, 1, 1, 2, 4)
	p.move = relocation{from: x.d, to: x.d, origin: entry.CopyKey{ID: "v1"}}
	p.apply(0, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"},
		&entry.QuorumRules{RequeueToBack: x.coin(2), HasLimit: true, Limit: -1})
	for _, key := range []string{"", "", "", "k", "l"} {
		c := &groupClient{key: key}
		p.clients = append(p.clients, c)
		p.connect(c)
	}
	arguments := table("x-queue-type", "quorum", groupKey, "header:k", groupInFlight, int32(p.limit), "x-max-length", int32(p.maxLength))
	if p.retry > 0 {
		arguments = append(arguments, table("x-delayed-retry-type", "failed",
			"x-delayed-retry-min", p.retry, "x-delayed-retry-max", p.retry)...)
	}
	if p.ttl > 0 {
		arguments = append(arguments, table("x-message-ttl", p.ttl)...)
	}
	p.apply(1, &entry.QueueDeclare{Ref: p.clients[0].ref, Name: "q", Durable: true, Arguments: arguments})
	return p
}

// applyLogged applies a node's commands, or control commands for node 0, and logs them with their effects.
func (x *storm) applyLogged(node uint64, cmds ...entry.Command) (effects []core.Effect) {
	for _, c := range cmds {
		x.log = append(x.log, fmt.Sprintf("%d: %T %+v", x.d.Stamp, c, c))
	}
	if node == 0 {
		effects = x.d.Control(cmds...)
	} else {
		effects = x.d.Batch(node, cmds...)
	}
	for i := range effects {
		x.log = append(x.log, "    "+coretest.Format(&effects[i]))
	}
	return effects
}

// apply applies commands whose effect the model already has, and checks their deliveries.
func (p *groupProgram) apply(node uint64, cmds ...entry.Command) []core.Effect {
	effects := p.applyLogged(node, cmds...)
	p.seen["expired"] += p.remove(func(x *groupMessage) bool { return x.isReady() && x.expires != 0 && x.expires <= p.d.Stamp })
	for i := range effects {
		e := &effects[i]
		switch e.Kind { //nolint:exhaustive // the other effects concern no message
		case core.EffectRefused:
			p.Fatalf("a command was refused")
		case core.EffectDelivered, core.EffectGot:
			p.delivered(e)
		}
	}
	for isReady := (*groupMessage).isReady; countWhere(p.messages, isReady) > p.maxLength; p.seen["dropped"]++ {
		at := slices.IndexFunc(p.messages, isReady)
		p.messages = slices.Delete(p.messages, at, at+1)
	}
	p.forgetTurns()
	p.reviewDrains()
	return effects
}

// reviewDrains ends the drains of free groups, and allows those that may serve another consumer.
func (p *groupProgram) reviewDrains() {
	consumers := countWhere(p.clients, func(c *groupClient) bool { return c.consumer != nil && !c.away })
	mayDrain := map[string]bool{}
	for _, x := range p.messages {
		if x.isReady() || x.key == "" {
			continue
		}
		holdsOthers := slices.ContainsFunc(p.messages, func(other *groupMessage) bool {
			return other.holder == x.holder && other.key != x.key
		})
		mayDrain[x.key] = mayDrain[x.key] || p.mayDrain[x.key] || (holdsOthers && consumers > 1)
	}
	p.mayDrain = mayDrain
}

func countWhere[T any](list []T, is func(T) bool) (n int) {
	for _, x := range list {
		if is(x) {
			n++
		}
	}
	return n
}

// forgetTurns forgets the groups that no longer wait for their turn.
func (p *groupProgram) forgetTurns() {
	free := p.next(nil)
	maps.DeleteFunc(p.passed, func(key string, _ map[string]bool) bool { return free[key] == nil })
}

func (p *groupProgram) delivered(e *core.Effect) {
	var r message.Record
	if err := message.ParseRecord(p.d.Content(e.Loc, e.Size), &r); err != nil {
		p.Fatal(err)
	}
	at := slices.IndexFunc(p.messages, func(x *groupMessage) bool { return strconv.Itoa(x.id) == string(r.Body) })
	c := p.clients[slices.IndexFunc(p.clients, func(c *groupClient) bool { return c.ref.Session == e.Session })]
	if at < 0 {
		p.Fatalf("message %s is not in the queue", r.Body)
	}
	x, holder := p.messages[at], c.consumer
	if e.Kind == core.EffectGot {
		holder = c.gets
		p.seen["got"]++
	}
	if e.Resent && x.holder == holder {
		p.seen["resent"]++
		return
	}
	if p.next(holder)[x.key] != x || e.Redelivered != (x.deliveries > 0) || !e.Grouped {
		p.Fatalf("the rules do not allow the delivery of %+v", x)
	}
	p.takeTurn(x.key)
	if p.next(nil)[x.key] == nil {
		p.seen["shared"]++
	} else {
		delete(p.mayDrain, x.key)
	}
	p.seen[[]string{"delivered", "again"}[min(x.deliveries, 1)]]++
	x.holder = holder
	x.tag = e.Tag
	x.deliveries++
}

// takeTurn checks that a group is not served twice while another waits for any consumer. An expiry
// also ends a turn, so that is not checked with a TTL.
func (p *groupProgram) takeTurn(served string) {
	if p.passed == nil {
		p.passed = map[string]map[string]bool{}
	}
	delete(p.passed, served)
	for key := range p.next(nil) {
		if key == served || p.ttl > 0 || p.inTick {
			continue
		}
		if p.passed[key][served] {
			p.Fatalf("the group %q has had two turns while %q waited", served, key)
		}
		if p.passed[key] == nil {
			p.passed[key] = map[string]bool{}
		}
		p.passed[key][served] = true
		p.seen["passed"]++
	}
}

// check compares the counts, and fails if a consumer waits for a message that it may get.
func (p *groupProgram) check() {
	keys := map[string]bool{}
	for _, x := range p.messages {
		keys[x.key] = true
	}
	delete(keys, "")
	q, _ := p.d.Machine.Queue("/", "q")
	want := []int{countWhere(p.messages, (*groupMessage).isReady), len(p.messages), len(keys)}
	if got := []int{q.Ready, q.Ready + q.Unacknowledged + q.Waiting, q.Groups.Groups}; !slices.Equal(got, want) {
		p.Fatalf("ready messages, all messages and groups are %v, want %v", got, want)
	}
	for _, c := range p.clients {
		if c.away || c.consumer == nil {
			continue
		}
		held := len(p.heldBy(func(h *groupHolder) bool { return h == c.consumer }))
		if held > c.consumer.prefetch || (held < c.consumer.prefetch && len(p.due(c.consumer)) > 0) {
			p.Fatalf("%+v has %d messages, and could get %v", c.consumer, held, p.due(c.consumer))
		}
	}
}

func (p *groupProgram) step() {
	c := pick(p, p.clients...)
	switch n := p.one(100); {
	case c.away:
		p.connect(c)
	case n < 35:
		p.publish(c)
	case n < 65:
		p.settle(c)
	case n < 73:
		p.consumeOrCancel(c)
	case n < 80:
		p.get(c)
	case n < 85:
		p.disconnect(c)
	case n < 93:
		p.pass(pick(p, int64(1), 20, 70, 200))
	case n < 94:
		p.remove(func(x *groupMessage) bool { return x.holder == nil })
		p.apply(1, &entry.QueuePurge{Ref: c.ref, Name: "q"})
	case n < 98:
		p.restart()
		p.seen["restarted"]++
	default:
		p.moveVhost()
	}
	p.check()
}

func (p *groupProgram) publish(c *groupClient) {
	p.made++
	x := &groupMessage{id: p.made, key: pick(p, "a", "a", "a", "b", "c", "d", "", p.fresh("once"))}
	if p.ttl > 0 {
		x.expires = p.d.Stamp + p.ttl
	}
	var headers []byte
	if x.key != "" {
		headers = table("k", x.key)
	}
	p.messages = append(p.messages, x)
	p.apply(1, &entry.Publish{Ref: c.ref, Record: coretest.Record("", "q", headers, strconv.Itoa(x.id))})
}

// giveBack requeues a message. A failure waits for its retry.
func (p *groupProgram) giveBack(x *groupMessage, failed bool) {
	x.holder = nil
	p.mayDrain[x.key] = true
	if failed && p.retry > 0 {
		x.retryAt = p.d.Stamp + p.retry
		p.seen["retried"]++
	}
}

func (p *groupProgram) settle(c *groupClient) {
	held := p.heldBy(func(h *groupHolder) bool { return h.client == c })
	if len(held) == 0 {
		return
	}
	last := pick(p, held...).tag
	cmd := &entry.Settle{Ref: c.ref, First: last, Last: last, Multiple: c.key == "" && p.coin(4),
		Outcome: pick(p, entry.Accepted, entry.Accepted, entry.Accepted, entry.Rejected, entry.Released, entry.Modified)}
	for _, x := range held {
		switch {
		case x.tag > last || (x.tag < last && !cmd.Multiple):
		case cmd.Outcome == entry.Released || cmd.Outcome == entry.Modified:
			p.giveBack(x, cmd.Outcome == entry.Modified)
		default:
			p.remove(func(other *groupMessage) bool { return other == x })
		}
	}
	p.apply(1, cmd)
}

// consumeOrCancel starts or ends a client's consumer. A named session keeps its consumer, so that all
// its deliveries are resumed.
func (p *groupProgram) consumeOrCancel(c *groupClient) {
	switch old := c.consumer; {
	case old == nil:
		c.consumer = &groupHolder{client: c, tag: p.fresh("c"), prefetch: pick(p, 1, 2, 5)}
		p.consume(c)
	case c.key == "":
		c.consumer = nil
		p.apply(1, &entry.Cancel{Ref: c.ref, Tag: old.tag})
	}
}

func (p *groupProgram) consume(c *groupClient) {
	p.apply(1, &entry.Qos{Ref: c.ref, Prefetch: uint32(c.consumer.prefetch)}, &entry.Consume{Ref: c.ref, Queue: "q", Tag: c.consumer.tag})
}

func (p *groupProgram) get(c *groupClient) {
	if c.key != "" {
		return
	}
	some := len(p.due(c.gets)) > 0
	if empty := len(only(p.apply(1, &entry.Get{Ref: c.ref, Queue: "q"}), core.EffectGetEmpty)) > 0; empty && some {
		p.Fatalf("a get found nothing")
	}
	if !some && countWhere(p.messages, (*groupMessage).isReady) > 0 {
		p.seen["empty"]++
	}
}

// lose records the end of a client's connection. A named session keeps its deliveries.
func (p *groupProgram) lose(c *groupClient, failed bool) {
	c.away = true
	if c.key != "" {
		return
	}
	c.consumer = nil
	for _, x := range p.heldBy(func(h *groupHolder) bool { return h.client == c }) {
		p.giveBack(x, failed)
	}
}

func (p *groupProgram) disconnect(c *groupClient) {
	p.lose(c, true)
	p.apply(1, &entry.Detach{Ref: c.ref})
}

func (p *groupProgram) connect(c *groupClient) {
	e := only(p.apply(1, &entry.Attach{Vhost: "/", User: "u", Key: c.key, Expiry: 3600}), core.EffectAttached)[0]
	for _, other := range p.clients {
		if other.away { // a move may have given its id to this session
			other.ref = entry.Ref{}
		}
	}
	c.ref = entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: 1}
	c.away = false
	c.gets = &groupHolder{client: c}
	p.apply(1, &entry.ChannelOpen{Ref: c.ref})
	if c.consumer == nil {
		return
	}
	for _, x := range p.heldBy(func(h *groupHolder) bool { return h == c.consumer }) {
		if p.followsRequeue(x) {
			p.giveBack(x, false)
		}
	}
	p.consume(c)
}

// pass lets time pass. The retries of one Tick end one by one, so their turns are not checked.
func (p *groupProgram) pass(millis int64) {
	for end := p.d.Stamp + millis; p.d.Stamp < end; {
		p.d.Stamp++
		if due := p.d.Machine.NextDeadline(); due == 0 || due > p.d.Stamp {
			continue
		}
		for _, x := range p.messages {
			if x.retryAt <= p.d.Stamp {
				x.retryAt = 0
			}
		}
		p.inTick = true
		p.apply(0, &entry.Tick{})
		p.inTick = false
	}
}

// moveVhost moves the vhost. The groups get new turns.
func (p *groupProgram) moveVhost() {
	for _, c := range p.clients {
		p.lose(c, false)
	}
	p.moveWithRestarts(&p.move, p.apply)
	p.passed = nil
	p.seen["moved"]++
}

// moveWithRestarts moves a vhost to a new copy, with restarts in between.
func (x *storm) moveWithRestarts(r *relocation, apply func(uint64, ...entry.Command) []core.Effect) {
	r.number++
	apply(0, r.step(r.target(), entry.CopyArriving), r.step(r.origin, entry.CopyPaused))
	for r.progress().Phase == entry.CopyArriving {
		commands, obstacle := r.next()
		if len(commands) == 0 {
			x.Fatalf("the move does not continue: %q", obstacle)
		}
		apply(0, commands...)
		x.restart()
	}
	apply(0, r.step(r.origin, entry.CopyRetired), r.step(r.target(), entry.CopyServing))
	apply(0, r.step(r.origin, entry.CopyDiscarded), &entry.Tick{})
	r.origin = r.target()
}
