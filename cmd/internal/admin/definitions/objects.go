package definitions

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/session"
)

// at returns the channel reference for an import's commands. The session is filled in when they are
// submitted.
func at() entry.Ref { return entry.Ref{Channel: Channel} }

// A file's exchanges, queues and bindings become commands, in that order. The dry run (rehearse)
// finds those that the state machine would refuse. Of duplicate declarations the first wins, just
// as an existing object does.

func (c *check) exchange(x api.DefinedExchange) {
	exact := exactIn(x.Exact)
	x.Name = exactText(x.Name, exact.Name)
	if x.Name == "" && x.Type == "direct" {
		return // every vhost has the default exchange
	}
	c.declare("exchanges", x.Vhost, x.Name, x.Arguments, exact, func(arguments []byte) entry.Addressed {
		hashing, _ := c.hashing("exchanges", x.Name, exact)
		return &entry.ExchangeDeclare{
			Ref: at(), Name: x.Name, Type: x.Type, Durable: bool(x.Durable), AutoDelete: bool(x.AutoDelete), Internal: bool(x.Internal),
			Arguments: arguments, Hashing: hashing,
		}
	})
}

func (c *check) queue(q api.DefinedQueue) {
	var unsupported []string // arguments that the queue type lacks; earlier versions and RabbitMQ's import accept them
	exact := exactIn(q.Exact)
	q.Name = session.CleanName(exactText(q.Name, exact.Name))
	c.declare("queues", q.Vhost, q.Name, q.Arguments, exact, func(arguments []byte) entry.Addressed {
		arguments, unsupported = core.SplitArgumentsAt(feature.Floor, c.withType(arguments, &q))
		return &entry.QueueDeclare{
			Ref:        at(),
			Name:       q.Name,
			Durable:    bool(q.Durable),
			AutoDelete: bool(q.AutoDelete),
			Generated:  generated(q.Name),
			Arguments:  arguments,
		}
	})
	report := c.ignore
	if c.skip {
		report = c.fault
	}
	if len(unsupported) > 0 {
		report("queues: '%s': this queue type does not support %s", q.Name, strings.Join(unsupported, ", "))
	}
}

// withType returns a queue's arguments with its type, unless that is classic by default. RabbitMQ ignores the field
// "type", and exports "classic" in it for every plain queue. Obeying that would defeat the vhost's default, and the
// application's declaration would fail.
func (c *check) withType(arguments []byte, q *api.DefinedQueue) []byte {
	kind := q.Type
	byDefault := c.vhosts[q.Vhost].queueType
	takesDefault := bool(q.Durable && !q.AutoDelete) && (byDefault == "quorum" || byDefault == "stream")
	if takesDefault && (kind == "" || kind == "classic") {
		kind = byDefault
	}
	arguments = KeepType(arguments, kind, "")
	t, _ := message.ParseTable(arguments)
	if named, ok := t.Get("x-queue-type"); ok && q.Type != "" && named != q.Type {
		c.ignore("queues: '%s': the type is %v and not %s: the argument x-queue-type decides, or else the vhost's default",
			q.Name, named, q.Type)
	}
	return arguments
}

func (c *check) declare(
	section, vhost, name string, arguments map[string]json.RawMessage, exact api.Exact, make func([]byte) entry.Addressed,
) {
	if key := section + "\x00" + vhost + "\x00" + session.CleanName(name); c.seen[key] == nil {
		c.seen[key] = c.text
		c.object(section, vhost, name, arguments, exact, make)
	} else if !SameJSON(c.seen[key], c.text) {
		c.ignore("%s: '%s' is listed again, and only its first entry counts", section, name)
	}
}

func (c *check) binding(b api.DefinedBinding) {
	if b.DestinationType != "queue" && b.DestinationType != "exchange" {
		c.fault("bindings: destination_type '%s' of '%s' is neither queue nor exchange", b.DestinationType, b.Destination)
		return
	}
	if b.Source == "" && b.DestinationType == "queue" && b.RoutingKey == b.Destination {
		return // every queue is bound to the default exchange implicitly
	}
	name := fmt.Sprintf("%s -> %s %s by '%s'", b.Source, b.DestinationType, b.Destination, b.RoutingKey)
	exact := exactIn(b.Exact)
	b.Source, b.Destination = exactText(b.Source, exact.Source), exactText(b.Destination, exact.Destination)
	b.RoutingKey = exactText(b.RoutingKey, exact.RoutingKey)
	c.object("bindings", b.Vhost, name, b.Arguments, exact, func(arguments []byte) entry.Addressed {
		body := entry.Binding{Ref: at(), Source: b.Source, Destination: b.Destination, Key: b.RoutingKey, Arguments: arguments}
		body.Hashing, body.Position = c.hashing("bindings", name, exact)
		if b.DestinationType == "queue" {
			return &entry.QueueBind{Binding: body}
		}
		return &entry.ExchangeBind{Binding: body}
	})
}

// object adds one declaration or binding to the import's planned changes.
func (c *check) object(
	section, vhost, name string, arguments map[string]json.RawMessage, exact api.Exact, make func([]byte) entry.Addressed,
) {
	before := len(c.faults)
	w := c.within(section, name, vhost)
	if w == nil {
		return
	}
	b, err := exactTable(arguments, exact.Arguments)
	if err != nil {
		c.fault("%s: '%s' in vhost '%s': arguments: %s", section, name, vhost, oneLine(err))
	}
	cmd := make(b)
	if err := session.Validate(cmd); err != nil && !exact.Legacy {
		kind := strings.TrimSuffix(section, "s") // the section's name already gives the kind
		c.fault("%s: %s", section, strings.Replace(oneLine(err), kind+" name", "name", 1))
	}
	if err := w.refusal(cmd); err != nil && !reserved(cmd) {
		c.fault("%s: '%s': %s", section, name, err)
	}
	if !c.sound(before) {
		c.faulty[vhost+called(cmd)] = true
		return
	}
	c.places[cmd] = c.place
	w.Objects = append(w.Objects, cmd)
}

// generated reports whether a name has the prefix "amq.", which only the broker may use.
func generated(name string) bool { return strings.HasPrefix(name, "amq.") }

// KeepType returns a queue's arguments with its type added, if they name none and a vhost with the
// given default type would otherwise create a queue of another type.
func KeepType(arguments []byte, kind, vhostDefault string) []byte {
	if kind == "" || (kind == "classic" && vhostDefault != "quorum" && vhostDefault != "stream") {
		return arguments
	}
	t, _ := message.ParseTable(arguments)
	if _, named := t.Get("x-queue-type"); named {
		return arguments
	}
	return message.AppendTable(nil, append(t, message.Field{Key: "x-queue-type", Value: kind}))
}

// rehearse does the dry run for a vhost: it loads the existing objects into a scratch state
// machine, and applies the file's commands. It removes objects that already exist from the plan,
// and reports those that differ from the file.
func (c *check) rehearse(w *Within) {
	if len(w.Objects) == 0 {
		return
	}
	have, _ := c.have.Vhost(w.Vhost)
	there := map[string]bool{} // bindings are not included, because repeating one has no effect
	r := newRehearsal(w.Vhost)
	for _, of := range needed(w.Objects, &have.Limits) {
		for _, cmd := range present(c.have.Objects(w.Vhost, of)) {
			if !there[called(cmd)] {
				there[called(cmd)] = true
				r.do(cmd)
			}
		}
	}
	if have.Limits.Vhost != "" {
		r.apply(0, &have.Limits)
	}
	w.Objects = slices.DeleteFunc(w.Objects, func(cmd entry.Addressed) bool {
		text := r.do(cmd)
		exists := there[called(cmd)]
		if exists {
			w.Present++
		}
		c.place = c.places[cmd]
		switch {
		case text == "", reserved(cmd) && (exists || !c.skip):
		case exists:
			c.ignore("%s exists, and stays as it is: %s", called(cmd), text)
		case c.skip || !c.follows(w.Vhost, cmd):
			c.faulty[w.Vhost+called(cmd)] = true
			c.fault("%s: %s", called(cmd), text)
		}
		return exists || text != ""
	})
}

// reserved reports whether a command declares an exchange that only a broker may declare. Exports
// list those of plugins, and RabbitMQ's import skips them.
func reserved(cmd entry.Addressed) bool {
	x, ok := cmd.(*entry.ExchangeDeclare)
	return ok && generated(x.Name)
}

// follows reports whether a binding's failure may result from another fault, because its source or
// destination was unreadable or refused.
func (c *check) follows(vhost string, cmd entry.Addressed) bool {
	var source, destination string
	switch x := cmd.(type) {
	case *entry.QueueBind:
		source, destination = x.Source, called(&entry.QueueDeclare{Name: x.Destination})
	case *entry.ExchangeBind:
		source, destination = x.Source, called(&entry.ExchangeDeclare{Name: x.Destination})
	default:
		return false
	}
	return c.partly["exchanges"] || c.partly["queues"] ||
		c.faulty[vhost+called(&entry.ExchangeDeclare{Name: source})] || c.faulty[vhost+destination]
}

// called returns the text that identifies a command in a validation error.
func called(cmd entry.Addressed) string {
	switch x := cmd.(type) {
	case *entry.ExchangeDeclare:
		return fmt.Sprintf("exchanges: '%s'", x.Name)
	case *entry.QueueDeclare:
		return fmt.Sprintf("queues: '%s'", x.Name)
	case *entry.QueueBind:
		return fmt.Sprintf("bindings: '%s' to queue '%s'", x.Source, x.Destination)
	case *entry.ExchangeBind:
		return fmt.Sprintf("bindings: '%s' to exchange '%s'", x.Source, x.Destination)
	}
	return fmt.Sprintf("%T", cmd)
}

// lookupsMax is the number of an import's objects beyond which one listing is cheaper than their lookups.
const lookupsMax = 100

// needed selects the existing objects on which the outcome of some commands depends.
func needed(commands []entry.Addressed, limits *entry.VhostLimit) (list []core.Selection) {
	if len(commands) > lookupsMax || limits.MaxQueues > 0 { // every queue counts against the limit
		return []core.Selection{{}}
	}
	queue := func(name string) core.Selection { return core.Selection{Kind: core.OfQueue, Name: name} }
	exchange := func(name string) core.Selection { return core.Selection{Kind: core.OfExchange, Name: name} }
	for _, cmd := range commands {
		switch x := cmd.(type) {
		case *entry.ExchangeDeclare:
			list = append(list, exchange(x.Name))
		case *entry.QueueDeclare:
			list = append(list, queue(x.Name))
		case *entry.QueueBind:
			list = append(list, exchange(x.Source), queue(x.Destination))
		case *entry.ExchangeBind:
			list = append(list, exchange(x.Source), exchange(x.Destination))
		}
	}
	return list
}

// present returns the commands that recreate existing objects.
func present(exchanges []core.ExchangeInfo, queues []core.QueueInfo) (cmds []entry.Addressed) {
	for _, x := range exchanges {
		cmds = append(cmds, &entry.ExchangeDeclare{
			Ref:        at(),
			Name:       x.Name,
			Type:       x.Type,
			Durable:    x.Durable,
			AutoDelete: x.AutoDelete,
			Internal:   x.Internal,
			Arguments:  x.Arguments,
		})
	}
	for _, q := range queues {
		arguments, _ := core.SplitArgumentsAt(feature.Floor, q.Arguments)
		cmds = append(cmds, &entry.QueueDeclare{
			Ref: at(), Name: q.Name, Durable: q.Durable, AutoDelete: q.AutoDelete, Generated: generated(q.Name), Arguments: arguments,
		})
	}
	return cmds
}

// rehearsal is a scratch state machine with one vhost, one session and one channel.
type rehearsal struct {
	machine *core.Machine
	index   uint64
	session uint64
	epoch   uint64
}

// The node and the vhost of the scratch state machine on which an import is tried.
const (
	rehearsalNode  = 1
	rehearsalVhost = "rehearsal"
)

func newRehearsal(vhost string) *rehearsal {
	r := &rehearsal{machine: core.New(1)}
	r.apply(0, &entry.LevelRaise{Level: feature.Floor})
	r.apply(0, &entry.NodeUp{Node: rehearsalNode, Nonce: 1})
	r.apply(0, &entry.VhostCreate{ID: rehearsalVhost, Name: vhost})
	for _, e := range r.apply(rehearsalNode, &entry.Attach{Vhost: vhost, Connection: rehearsalVhost}) {
		if e.Kind == core.EffectAttached {
			a := e.Attached()
			r.session = a.Session
			r.epoch = a.Epoch
		}
	}
	r.open()
	return r
}

func (r *rehearsal) open() { r.do(&entry.ChannelOpen{Ref: at()}) }

// do applies a command, and returns the state machine's reason for refusing it, or "".
func (r *rehearsal) do(cmd entry.Addressed) string {
	cmd.Address(r.session, r.epoch)
	for _, e := range r.apply(rehearsalNode, cmd) {
		if e.Kind == core.EffectRefused {
			r.apply(rehearsalNode, &entry.ChannelClose{Ref: entry.Ref{Session: r.session, Epoch: r.epoch, Channel: Channel}})
			r.open()
			return e.Text
		}
	}
	return ""
}

// apply applies one command of a node, or with node 0 a control command.
func (r *rehearsal) apply(node uint64, cmd entry.Command) []core.Effect {
	r.index++
	var incarnation, seq uint64
	if node != 0 {
		incarnation, _, seq = r.machine.Incarnation(node)
		seq++
	}
	data := entry.AppendBatch(entry.AppendHeader(nil, 1), node, incarnation, seq, entry.Append(nil, cmd))
	fx := &core.Effects{}
	if err := r.machine.Apply(r.index, data, fx); err != nil {
		return []core.Effect{{Kind: core.EffectRefused, Text: err.Error()}} // unreachable: the entry was encoded just above
	}
	return fx.List
}
