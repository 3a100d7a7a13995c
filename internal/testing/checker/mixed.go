package checker

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Rule describes how a queue's messages may end, other than by being consumed.
type Rule struct {
	// Deaths are the reasons for which the queue's messages may be dead-lettered.
	Deaths []string
	// TTL is the minimum lifetime of a message before it expires, or 0 if messages do not expire.
	TTL time.Duration
	// Keeps is the number of newest messages that a queue with a length limit must keep while it drops
	// older ones. It is 0 if the queue may drop none.
	Keeps int
	// Priorities is set if the final drain must receive the messages in priority order.
	Priorities bool
}

// Rules describes the queues of a load in which messages may also expire, be dropped or be
// dead-lettered.
type Rules struct {
	Queues map[string]Rule
	// DeadLetters is the queue that all dead letters come to.
	DeadLetters string
}

// MixedReport is the result of checking a mixed load. The violations of Report are counted
// separately before and after a message is dead-lettered. The other fields add further violations.
type MixedReport struct {
	Report
	// WrongDeath counts dead letters that expired early or have a false x-death: another queue, a
	// reason that the queue does not allow, more than one death, or a rejection that no consumer made.
	WrongDeath int `json:"wrong_death"`
	// Undead counts messages that were dead-lettered although their ack was committed.
	Undead int `json:"undead"`
	// Torn counts transactions of which only some messages were delivered.
	Torn int `json:"torn"`
	// Inversion counts messages that the final drain received after one of lower priority.
	Inversion int `json:"inversion"`

	Deaths  map[string]int `json:"deaths"`  // messages by the reason of their death
	Dropped int            `json:"dropped"` // confirmed messages that a full queue dropped
	Batches int            `json:"batches"` // transactions with at least one delivered message
}

// OK reports whether there is no violation.
func (r *MixedReport) OK() bool {
	return r.Report.OK() && r.WrongDeath+r.Undead+r.Torn+r.Inversion == 0
}

// Dead is how many messages became dead letters.
func (r *MixedReport) Dead() (n int) {
	for _, of := range r.Deaths {
		n += of
	}
	return n
}

// String is the report in one line.
func (r *MixedReport) String() string {
	var deaths []string
	for reason, n := range r.Deaths {
		deaths = append(deaths, fmt.Sprintf("%s %d", reason, n))
	}
	slices.Sort(deaths)
	return fmt.Sprintf("lost %d, phantom %d, copies %d, disorder %d, corrupt %d, wrong death %d, undead %d, torn %d, inversion %d (confirmed %d of %d, unknown %d, refused %d, dropped %d, transactions %d, dead: %s)",
		r.Lost, r.Phantom, r.Copies, r.Disorder, r.Corrupt, r.WrongDeath, r.Undead, r.Torn, r.Inversion,
		r.Confirmed, r.Attempts, r.Unknown, r.Refused, r.Dropped, r.Batches, strings.Join(deaths, ", "))
}

// mixedTrial is the history of a load with dead letters and transactions, indexed for checking.
type mixedTrial struct {
	trial
	rules  Rules
	report MixedReport
	lived  map[ID][]*Delivery // deliveries from the message's original queue
	died   map[ID][]*Delivery // deliveries from the dead-letter queue
}

// CheckMixed checks the history of a mixed load. Each confirmed message must have been consumed,
// dead-lettered for a reason that its queue allows, or dropped by a full queue that may drop.
func CheckMixed(h *History, rules Rules) *MixedReport {
	t := &mixedTrial{rules: rules}
	t.trial = trial{attempts: map[ID]*Attempt{}, consumers: h.Consumers, lastHeard: map[int]Time{}, drain: map[int]bool{}}
	t.report.Deaths = map[string]int{}
	t.collect(h)
	t.separate()
	for id, a := range t.attempts {
		t.checkOutcome(a, t.lived[id], t.died[id])
	}
	for _, ds := range t.lived {
		t.checkCopies(ds)
	}
	for id, ds := range t.died {
		t.checkCopies(ds)
		t.checkDeath(t.attempts[id], ds)
	}
	t.checkOrder(nil)
	t.checkDrops()
	t.checkBatches()
	t.checkPriorities()
	t.report.Report = t.trial.report
	slices.SortFunc(t.report.Examples, strings.Compare)
	return &t.report
}

// separate splits the deliveries into those from the original queue and those of dead letters. A
// delivery that the queue's rules do not allow stays in the first set, where it counts as a
// violation.
func (t *mixedTrial) separate() {
	var living, dead []*Delivery
	for _, d := range t.deliveries {
		if a := t.attempts[d.ID]; a != nil && d.Queue == t.rules.DeadLetters {
			dead = append(dead, d)
			continue
		}
		living = append(living, d)
	}
	t.deliveries = living
	t.lived = t.perMessage()
	t.died = map[ID][]*Delivery{}
	for _, d := range dead {
		a := t.attempts[d.ID]
		switch {
		case a.Outcome == Refused:
			t.trial.report.fault(&t.trial.report.Phantom, "phantom", "%s was refused and is a dead letter", a.name())
		case a.Sum != d.Sum:
			t.trial.report.fault(&t.trial.report.Corrupt, "corrupt", "%s is a dead letter with another body", a.name())
		}
		t.died[d.ID] = append(t.died[d.ID], d)
	}
}

func (t *mixedTrial) fault(count *int, kind, format string, args ...any) {
	t.trial.report.fault(count, kind, format, args...)
}

func acked(d *Delivery) bool { return d.AckSent }

// checkOutcome counts a publish by its outcome, and detects a lost message. checkDrops handles the
// queues that may drop messages.
func (t *mixedTrial) checkOutcome(a *Attempt, lived, died []*Delivery) {
	r := &t.trial.report
	switch a.Outcome {
	case Refused:
		r.Refused++
	case Unknown:
		r.Unknown++
	case Confirmed:
		r.Confirmed++
		if t.rules.Queues[a.Queue].Keeps == 0 && !slices.ContainsFunc(lived, acked) && !slices.ContainsFunc(died, acked) {
			r.fault(&r.Lost, "lost", "%s was confirmed, and neither acknowledged nor is it a dead letter", a.name())
		}
	}
}

// checkDeath checks the x-death headers of one message's dead letters.
func (t *mixedTrial) checkDeath(a *Attempt, ds []*Delivery) {
	rule := t.rules.Queues[a.Queue]
	first := ds[0]
	if first.Death == nil {
		t.fault(&t.report.WrongDeath, "wrong death", "%s is a dead letter without x-death", a.name())
		return
	}
	t.report.Deaths[first.Death.Reason]++
	lived := t.lived[a.ID]
	switch d := first.Death; {
	case d.Queue != a.Queue || !slices.Contains(rule.Deaths, d.Reason):
		t.fault(&t.report.WrongDeath, "wrong death", "%s: %s of queue %s", a.name(), d.Reason, d.Queue)
	case d.Count != 1:
		t.fault(&t.report.WrongDeath, "wrong death", "%s died %d times", a.name(), d.Count)
	case d.Reason == "rejected" && !slices.ContainsFunc(lived, func(d *Delivery) bool { return d.Rejected }):
		t.fault(&t.report.WrongDeath, "wrong death", "%s: nobody rejected it", a.name())
	case d.Reason == "expired" && time.Duration(first.At-a.At) < rule.TTL*9/10:
		t.fault(&t.report.WrongDeath, "wrong death", "%s expired after %v, not %v", a.name(), time.Duration(first.At-a.At), rule.TTL)
	}
	for _, d := range lived {
		switch {
		case d.Committed != 0:
			t.fault(&t.report.Undead, "undead", "%s is a dead letter (%s) though its ack was committed", a.name(), first.Death.Reason)
		case d.At > first.At && t.lastHeard[d.Consumer] >= d.At:
			t.fault(&t.report.Undead, "undead", "%s was delivered after it was a dead letter (%s)", a.name(), first.Death.Reason)
		}
	}
}

// checkDrops finds lost messages in queues that may drop their oldest. A missing message must have
// been followed by at least as many messages as the queue keeps. A publish with an unknown outcome
// may have been enqueued at any time.
func (t *mixedTrial) checkDrops() {
	byQueue := map[string][]*Attempt{}
	for _, a := range t.attempts {
		if t.rules.Queues[a.Queue].Keeps > 0 && a.Outcome != Refused {
			byQueue[a.Queue] = append(byQueue[a.Queue], a)
		}
	}
	for queue, all := range byQueue {
		slices.SortFunc(all, func(a, b *Attempt) int { return int(a.At - b.At) })
		newer := 0
		for _, a := range all {
			if a.Outcome == Unknown {
				newer++
			}
		}
		for i := len(all) - 1; i >= 0; i-- {
			a := all[i]
			if a.Outcome == Confirmed {
				t.checkDrop(a, newer, t.rules.Queues[queue].Keeps)
				newer++
			}
		}
	}
}

func (t *mixedTrial) checkDrop(a *Attempt, newer, keeps int) {
	r := &t.trial.report
	switch {
	case slices.ContainsFunc(t.lived[a.ID], acked):
	case newer < keeps:
		r.fault(&r.Lost, "lost", "%s was confirmed and did not come, with %d newer ones in a queue that keeps %d", a.name(), newer, keeps)
	default:
		t.report.Dropped++
	}
}

// checkBatches finds transactions that were delivered only in part.
func (t *mixedTrial) checkBatches() {
	type key struct {
		producer int
		batch    uint64
	}
	came := map[key]*Attempt{}
	missing := map[key]*Attempt{}
	for id, a := range t.attempts {
		if a.Batch == 0 || a.Outcome == Refused {
			continue
		}
		k := key{a.Producer, a.Batch}
		if len(t.lived[id])+len(t.died[id]) > 0 {
			came[k] = a
		} else {
			missing[k] = a
		}
	}
	t.report.Batches = len(came)
	for k, a := range came {
		if b := missing[k]; b != nil {
			t.fault(&t.report.Torn, "torn", "%s came without %s of the same transaction", a.name(), b.name())
		}
	}
}

// checkPriorities checks that the final drain received each queue's first-time deliveries in
// priority order.
func (t *mixedTrial) checkPriorities() {
	type key struct {
		consumer int
		queue    string
	}
	lowest := map[key]*Attempt{}
	for _, d := range t.deliveries {
		a := t.attempts[d.ID]
		if a == nil || d.Redelivered || !t.drain[d.Consumer] || !t.rules.Queues[d.Queue].Priorities {
			continue
		}
		k := key{d.Consumer, d.Queue}
		if last := lowest[k]; last != nil && last.Priority < a.Priority {
			t.fault(&t.report.Inversion, "inversion", "%s of priority %d came behind %s of %d",
				a.name(), a.Priority, last.name(), last.Priority)
		}
		lowest[k] = a
	}
}
