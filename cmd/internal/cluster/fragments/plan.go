package fragments

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// topology is everything that must be equal in all fragments.
type topology struct {
	Queues    []core.QueueInfo
	Exchanges []core.ExchangeInfo
	Bindings  []core.BindingInfo
	Policies  []core.PolicyInfo
	Limits    []entry.VhostLimit // has one element
}

func (t *topology) add(x *topology) {
	t.Queues = append(t.Queues, x.Queues...)
	t.Exchanges = append(t.Exchanges, x.Exchanges...)
	t.Bindings = append(t.Bindings, x.Bindings...)
	t.Policies = append(t.Policies, x.Policies...)
	t.Limits = append(t.Limits, x.Limits...)
}

// plan returns the repair steps that turn a fragment's topology, have, into want. from is the
// fragment's current version and step, and version is that of want. If the topologies are equal,
// the only step ends the repair. Otherwise the caller compares them again after the steps.
func plan(id string, have, want *topology, from entry.Topology, version uint64) []entry.TopologyCopy {
	var d difference
	d.compare(have, want)
	steps := slices.Concat(d.replaced, d.added, d.removed)
	if len(steps) == 0 {
		return []entry.TopologyCopy{{VhostID: id, From: from, To: entry.Topology{Version: version}}}
	}
	for i := range steps {
		to := entry.Topology{Version: version, Step: from.Step + 1}
		steps[i].VhostID, steps[i].From, steps[i].To, from = id, from, to, to
	}
	return steps
}

// difference has the commands that make one fragment's topology equal to another's, in three
// phases. Additions precede removals, so that a message is always routed by the old bindings or the
// new ones.
type difference struct{ replaced, added, removed []entry.TopologyCopy }

func push(phase *[]entry.TopologyCopy, cmd entry.Command) *entry.TopologyCopy {
	*phase = append(*phase, entry.TopologyCopy{Command: entry.Append(nil, cmd)})
	return &(*phase)[len(*phase)-1]
}

func (d *difference) compare(have, want *topology) {
	if limits := want.Limits[0]; have.Limits[0] != limits {
		push(&d.added, &limits)
	}
	pair(have.Policies, want.Policies, comparePolicies, d.policy)
	pair(have.Exchanges, want.Exchanges, func(a, b core.ExchangeInfo) int { return cmp.Compare(a.Name, b.Name) }, d.exchange)
	pair(have.Queues, want.Queues, func(a, b core.QueueInfo) int { return cmp.Compare(a.Name, b.Name) }, d.queue)
	pair(have.Bindings, want.Bindings, core.BindingInfo.Compare, d.binding)
}

// pair merges two lists, and calls visit once for each distinct object, in sorted order. An
// argument is nil if its list does not contain the object.
func pair[T any](have, want []T, compare func(a, b T) int, visit func(have, want *T)) {
	sorted := func(list []T) []T {
		return slices.CompactFunc(slices.SortedFunc(slices.Values(list), compare), func(a, b T) bool { return compare(a, b) == 0 })
	}
	for have, want = sorted(have), sorted(want); len(have)+len(want) > 0; {
		switch {
		case len(want) == 0 || (len(have) > 0 && compare(have[0], want[0]) < 0):
			visit(&have[0], nil)
			have = have[1:]
		case len(have) == 0 || compare(have[0], want[0]) > 0:
			visit(nil, &want[0])
			want = want[1:]
		default:
			visit(&have[0], &want[0])
			have, want = have[1:], want[1:]
		}
	}
}

func comparePolicies(a, b core.PolicyInfo) int {
	switch {
	case a.Operator == b.Operator:
		return cmp.Compare(a.Name, b.Name)
	case a.Operator:
		return 1
	}
	return -1
}

// policy changes policies before anything else: an outdated one must not expire the messages of a
// new queue.
func (d *difference) policy(have, want *core.PolicyInfo) {
	switch {
	case want == nil:
		push(&d.replaced, &entry.PolicyDelete{Name: have.Name, Operator: have.Operator})
	case have == nil || have.Pattern != want.Pattern || have.ApplyTo != want.ApplyTo ||
		have.Priority != want.Priority || !bytes.Equal(have.Definition, want.Definition):
		push(&d.replaced, &entry.PolicySet{
			Name:       want.Name,
			Pattern:    want.Pattern,
			ApplyTo:    want.ApplyTo,
			Priority:   want.Priority,
			Operator:   want.Operator,
			Definition: want.Definition,
		})
	}
}

func (d *difference) exchange(have, want *core.ExchangeInfo) {
	switch {
	case want == nil:
		push(&d.removed, &entry.ExchangeDelete{Name: have.Name})
		return
	case have == nil:
	case have.Type == want.Type && have.Durable == want.Durable && have.AutoDelete == want.AutoDelete && have.Internal == want.Internal &&
		bytes.Equal(have.Arguments, want.Arguments) && have.Hashing == want.Hashing:
		return
	default:
		push(&d.replaced, &entry.ExchangeDelete{Name: have.Name})
	}
	declare := &entry.ExchangeDeclare{
		Name:       want.Name,
		Type:       want.Type,
		Durable:    want.Durable,
		AutoDelete: want.AutoDelete,
		Internal:   want.Internal,
		Arguments:  want.Arguments,
	}
	if want.Hashing != entry.HashingByQueueID { // that is a copy's default
		declare.Hashing = want.Hashing
	}
	push(&d.added, declare)
}

func (d *difference) queue(have, want *core.QueueInfo) {
	if want == nil {
		push(&d.removed, &entry.QueueDelete{Name: have.Name})
		return
	}
	if have != nil && have.Created != want.Created {
		push(&d.replaced, &entry.QueueDelete{Name: have.Name})
		have = nil
	}
	if have == nil {
		step := push(&d.added, &entry.QueueDeclare{Name: want.Name, Durable: want.Durable, Arguments: want.Arguments})
		step.Created = want.Created
		step.Purged = want.Purged
	} else if have.Purged < want.Purged {
		push(&d.replaced, &entry.QueuePurge{Name: want.Name}).Purged = want.Purged
	}
	if paused := have != nil && have.Paused; paused != want.Paused {
		push(&d.added, &entry.QueuePause{Name: want.Name, Paused: want.Paused})
	}
}

func (d *difference) binding(have, want *core.BindingInfo) {
	b := cmp.Or(want, have)
	body := b.Copy()
	binds := have == nil || (b.Position != 0 && b.Position != have.Position) // binding again corrects the position
	switch {
	case binds && b.ToQueue:
		push(&d.added, &entry.QueueBind{Binding: body})
	case binds:
		push(&d.added, &entry.ExchangeBind{Binding: body})
	case want == nil && b.ToQueue:
		push(&d.removed, &entry.QueueUnbind{Binding: body})
	case want == nil:
		push(&d.removed, &entry.ExchangeUnbind{Binding: body})
	}
}
