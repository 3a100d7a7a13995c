package core

import (
	"fmt"
	"math"

	"github.com/understudy-mq/understudy/internal/feature"
)

// The machine counts its work in steps of about 10 ns (BenchmarkStep). The count depends on the
// entries and the replicated state alone, so every replica makes the same decisions with it. From
// feature.WorkBudget on, work over budget is refused before it begins, or continues in later Ticks.
// The costs and limits are therefore part of that level: changing one needs a new level.

// The cost of each kind of work, in steps. Routing, selectors and patterns count their own.
const (
	stepsCommand  = 5   // a publish, a settlement or a Written, before it has any effect
	stepsDecode   = 50  // any other command
	stepsByte     = 4   // each byte of a decoded command, because arguments are parsed several times
	stepsSelector = 20  // each byte of a new binding's selector, which is parsed twice
	stepsRow      = 40  // to hash and schedule a changed row, once per entry
	rowBytes      = 32  // bytes of a changed row per additional step
	stepsObject   = 150 // to make or delete a queue, exchange, binding, consumer or delayed message
	stepsCopy     = 8   // a message enters or leaves a queue
	stepsDelivery = 12  // a delivery begins, moves or ends
	stepsMark     = 6   // a delivery's flags or consumer change
	stepsLetter   = 60  // a dead letter, before it is routed
	stepsVisit    = 2   // to look at one item of a list
	stepsSession  = 10  // to look at a session, which is rarely in the cache
	stepsOrder    = 4   // to put a binding into the order of a teardown
	pointersMoved = 16  // slice elements that one step can shift
)

// Sizes of argument tables, in bytes.
const (
	largeArguments = 1024      // from this size on, arguments make a row expensive
	argumentsMax   = 128 << 10 // the most that fits into one frame
)

// budget is how many steps each kind of work may take.
type budget struct {
	message  int // routing a message and entering it into its queues, a commit, or matching a name against policies
	slice    int // after this many steps, a command defers expiry, overflow, dead letters and policies to later entries
	command  int // after this many steps, a command also defers deliveries
	teardown int // a command that would take more leaves the end of a channel, session, queue or exchange to Ticks
	free     int // steps of each command that are not charged to its vhost
	burst    int // steps by which a vhost may exceed its share before its commands are deferred
	spread   int // copies that repeated expiry or overflow may make of one message
	txBytes  int // size limit of an open transaction's row
	sideRow  int // size limit of a message's dead-letter history, and of its consumer annotations, in bytes
}

var ourBudget = budget{message: 2_500_000, slice: 1_000_000, command: 4_000_000, free: 100, burst: 2_000_000,
	teardown: 2_500_000, spread: 4096, txBytes: 8 << 20, sideRow: 4 << 20}

// deliveriesMax bounds the deliveries of one command: each is an effect that takes memory.
const deliveriesMax = 1 << 15

// stepsPerMicro is the work that a vhost may do per microsecond. Ordinary traffic stays below it at
// any rate that a node reaches.
const stepsPerMicro = 100

// Work counts the state machine's work since it was created or loaded. It is not replicated state.
type Work struct {
	Steps    uint64 // of all commands; a step is about 10 ns
	Peak     uint64 // steps of the most expensive command
	Refused  uint64 // commands that were over budget
	Deferred uint64 // commands that were deferred
	Held     Overrun
	Dropped  Overrun
	Limits   Limits
}

// Overrun counts how often a limit was reached. Dead letters and delayed messages that are Held
// were over budget and wait for another try; Dropped ones were copies that would have multiplied.
type Overrun struct {
	Count uint64
	Stamp int64  // time of the last occurrence, Unix ms
	Vhost string // of the last occurrence
	Text  string // the last occurrence's object, limit and remedy
}

// Work returns the machine's counts of work.
func (m *View) Work() Work { return m.work }

func (v *vhost) noteOverrun(o *Overrun, text string) {
	*o = Overrun{o.Count + 1, v.header.Stamp, v.Name, text}
}

// sliceSpent reports whether work that can wait is to be left to a later entry.
func (cx *context) sliceSpent() bool { return cx.sliceLeft() <= 0 && cx.has(feature.WorkBudget) }

// sliceLeft returns the steps that the current command may still spend on work that can wait.
func (cx *context) sliceLeft() int { return cx.budget.slice - cx.ceded - cx.steps }

// commandSpent reports whether the command has done so much work that even deliveries must wait for
// a later entry.
func (cx *context) commandSpent() bool {
	return (cx.steps >= cx.budget.command || cx.deliveries >= deliveriesMax) && cx.has(feature.WorkBudget)
}

// messageSteps returns the work limit for routing one message, or matching one name against the
// policies.
func (g *groupWide) messageSteps() int {
	if g.has(feature.WorkBudget) {
		return g.budget.message
	}
	return math.MaxInt
}

// endCommand records the current command's work, and charges it to its vhost.
func (m *Machine) endCommand() {
	m.work.Steps += uint64(m.steps)
	m.work.Peak = max(m.work.Peak, uint64(m.steps))
	if m.steps > m.budget.free && m.payer != nil {
		m.charge(m.payer, m.steps-m.budget.free)
	}
	m.steps = 0
	m.deliveries = 0
	m.payer = nil
}

// charge advances Busy, the time until which a vhost has used its share of work. The debt is
// capped, so that its commands are soon applied without delay again.
func (m *Machine) charge(v *vhost, steps int) {
	if !m.has(feature.WorkBudget) || v.gone {
		return
	}
	now := m.micros()
	v.Busy = min(max(v.Busy, now)+int64(steps/stepsPerMicro), now+2*m.burstMicros())
	m.touch(v)
	m.busy = max(m.busy, v.Busy)
	m.wary = m.wary || m.overShare(v.Busy)
}

func (g *groupWide) micros() int64      { return g.header.Stamp * 1000 }
func (g *groupWide) burstMicros() int64 { return int64(g.budget.burst / stepsPerMicro) }

func (g *groupWide) overShare(busy int64) bool { return busy > g.micros()+g.burstMicros() }

// countDelivery charges a delivery or redelivery to the current command's work budget.
func (cx *context) countDelivery() {
	cx.steps += stepsDelivery
	cx.deliveries++
}

// copySteps returns the cost of enqueuing that many copies of messages, including the changed queue
// rows.
func (v *vhost) copySteps(copies int) int {
	const rowMax = argumentsMax / rowBytes
	return copies*(stepsCopy+v.groupSteps()) + min(copies, v.queues.len())*stepsRow + min(copies*rowMax, v.argumentBytes/rowBytes)
}

// groupSteps returns the most that message groups add to the cost of enqueuing a copy.
func (v *vhost) groupSteps() int { return min(len(v.groupSources), 1) * stepsGroup }

// heldSteps returns the cost of delaying a message at a number of exchanges. bytes is the size of
// its properties.
func heldSteps(exchanges, bytes int) int { return exchanges * (stepsObject + stepsRow + bytes) }

// routed charges the last routing of a message to the work budget. It reports whether routing,
// enqueuing the copies and delaying the message together fit the work limit.
func (v *vhost) routed(cx *context, copies, propertyBytes int) bool {
	steps, ok := v.router.Steps()
	cx.steps += steps
	if queue, gaveUp := v.router.Undecided(); gaveUp {
		v.noteQueueLimit(&cx.work.Limits.LikeSteps, "a binding of queue", queue)
	}
	held := len(v.router.Held())
	if copies <= 1 && held == 0 {
		return ok
	}
	return ok && steps+v.copySteps(copies)+heldSteps(held, propertyBytes) <= cx.messageSteps()
}

// tooMuchRouting returns the error text for a message whose routing exceeds the work limit.
func (g *groupWide) tooMuchRouting(v *vhost, exchange string) string {
	return fmt.Sprintf("routing the message from %s exceeds the work limit of %d steps: "+
		"use fewer bindings or routing keys, or simpler selectors and patterns", v.named("exchange", exchange), g.budget.message)
}

// holdBack records in the statistics that a dead letter or delayed message exceeded the work limit,
// and will be retried.
func (g *groupWide) holdBack(v *vhost, why string) {
	v.noteOverrun(&g.work.Held, "a dead letter or delayed message is kept and will be tried again, because "+why)
}

// nextTry returns when to retry a message that exceeded the work limit. The delay grows with the
// number of waiting messages in the vhost, because each try may cost a whole budget.
func (v *vhost) nextTry() int64 {
	const each, longest = 250, 3600 * 1000 // milliseconds
	return v.header.Stamp + min(letterRetryMax+int64(v.delayed.len())*each, longest)
}
