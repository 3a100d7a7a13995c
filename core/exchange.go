package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

type exchangeRow struct {
	Vhost      uint32
	Name       string
	Type       route.Kind
	Durable    bool
	AutoDelete bool
	Internal   bool
	Delayed    bool // an x-delayed-message exchange, which routes like Type
	Arguments  []byte
	chosenRow
	Cache uint32 // identifies its deduplication keys, and is no queue's id; 0 if it does not deduplicate
	hashingRow
}

type exchange struct {
	meta
	exchangeRow
	configured bool
	chosen
	counters ExchangeCounters
	from     []*binding // bindings with this exchange as source, unordered
	to       []*binding // bindings with this exchange as destination, unordered

	// owners is nil unless this is a consistent hash exchange with a ring.
	//
	// Invariant: it has exactly the bindings from the exchange that are not idle, by destination.
	owners map[route.Dest]*binding

	changedAt uint64 // see View.basisFloor
}

func (x *exchange) key(dst []byte) []byte {
	return append(codec.Key(dst, tableExchange, uint64(x.Vhost)), x.Name...)
}

func (x *exchangeRow) code(c *codec.Coder) {
	c.U32(&x.Vhost)
	c.Text(&x.Name)
	c.U8((*uint8)(&x.Type))
	c.Bool(&x.Durable)
	c.Bool(&x.AutoDelete)
	c.Bool(&x.Internal)
	c.Bool(&x.Delayed)
	c.Bytes(&x.Arguments)
	hashes := x.hashingRow != hashingRow{}
	if c.Tail(x.chosenRow != chosenRow{} || x.Cache != 0 || hashes) {
		x.chosenRow.code(c)
	}
	if c.Tail(x.Cache != 0 || hashes) {
		c.U32(&x.Cache)
	}
	if c.Tail(hashes) {
		x.hashingRow.code(c)
	}
}

// Error texts are the same as RabbitMQ's, because applications match on them.

const textDefaultExchange = "operation not permitted on the default exchange"

func (v *vhost) named(kind, name string) string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", kind, name, v.Name)
}

// cleanName takes line ends out of a declared name, as RabbitMQ does.
func cleanName(name string) string {
	if !strings.ContainsAny(name, "\r\n") {
		return name
	}
	return strings.NewReplacer("\r", "", "\n", "").Replace(name)
}

func reserved(name string) bool { return strings.HasPrefix(name, "amq.") }

func (v *vhost) addExchange(row exchangeRow, policies chosen) *exchange {
	x := &exchange{exchangeRow: row, chosen: policies}
	at, _ := v.searchExchange(x.Name)
	v.exchanges = slices.Insert(v.exchanges, at, x)
	v.exchange[x.Name] = x
	v.router.Declare(x.Name, x.Type)
	if x.hasRing() {
		v.router.UseRing(x.Name)
	}
	if v.sealed(x.Name) {
		v.router.Seal(x.Name)
	}
	if x.Delayed {
		v.delaying++
	}
	if x.Cache != 0 {
		v.keys.users++
	}
	v.configureExchange(x)
	return x
}

func (v *vhost) searchExchange(name string) (at int, ok bool) {
	return slices.BinarySearchFunc(v.exchanges, name, func(x *exchange, name string) int { return strings.Compare(x.Name, name) })
}

const typeDelayed = "x-delayed-message"

// typeUpstream is the type of exchange that RabbitMQ's federation declares on its upstream. It acts
// as a fanout here, because the downstream broker itself drops messages that have looped.
const typeUpstream = "x-federation-upstream"

// exchangeType parses the type of a declare. For x-delayed-message it returns the type in the
// x-delayed-type argument.
func (v *vhost) exchangeType(x *entry.ExchangeDeclare) (kind route.Kind, delayed, ok bool) {
	name := x.Type
	if delayed = name == typeDelayed; delayed {
		name = message.TableOf(x.Arguments).Text("x-delayed-type")
	}
	if name == typeUpstream && v.has(feature.UpstreamExchange) {
		return route.Fanout, false, true
	}
	if name == settings.TypeDeduplicating {
		return route.Fanout, delayed, v.has(feature.Deduplication)
	}
	kind, ok = route.ParseKind(name)
	if kind == route.JMSTopic {
		return kind, delayed, v.has(feature.JMSTopicExchange)
	}
	return kind, delayed, ok && (kind != route.LocalRandom || v.has(feature.LocalRandomExchange))
}

func (x *exchange) typeName() string {
	if x.Delayed {
		return typeDelayed
	}
	if x.Cache != 0 {
		return settings.TypeDeduplicating
	}
	return x.Type.String()
}

// checkExchangeArguments validates the arguments of a new exchange.
func (v *vhost) checkExchangeArguments(x *entry.ExchangeDeclare) (Code, string) {
	t, err := message.ParseTable(x.Arguments)
	if err != nil {
		return CodeSyntaxError, "malformed arguments: " + err.Error()
	}
	for _, key := range [...]string{settings.ArgumentAlternate, settings.ArgumentHashHeader} {
		if value, ok := t.Get(key); ok {
			if _, isText := value.(string); !isText {
				return CodePreconditionFailed, fmt.Sprintf("invalid type '%s' for arg '%s' in %s",
					message.TypeName(value), key, v.named("exchange", x.Name))
			}
		}
	}
	if declaresDeduplication(x) {
		return preconditionFailed(settings.RefuseCache(v.named("exchange", x.Name), t))
	}
	return v.checkHashed(x, t)
}

// checkHashed validates the hash-property argument of a consistent hash exchange.
func (v *vhost) checkHashed(x *entry.ExchangeDeclare, t message.Table) (Code, string) {
	property, ok := t.Get(settings.ArgumentHashProperty)
	if kind, _, _ := v.exchangeType(x); !ok || kind != route.ConsistentHash {
		return CodeOK, ""
	}
	_, byHeader := t.Get(settings.ArgumentHashHeader)
	switch {
	case !v.has(feature.HashByProperty) && x.Type == typeDelayed:
		return CodeOK, ""
	case !v.has(feature.HashByProperty):
		return CodePreconditionFailed, fmt.Sprintf("arg '%s' for %s is not supported: hash by the routing key or a header",
			settings.ArgumentHashProperty, v.named("exchange", x.Name))
	case byHeader:
		return CodePreconditionFailed, settings.ArgumentHashHeader + " and " + settings.ArgumentHashProperty + " are mutually exclusive"
	case hashedProperty(t) == "":
		return CodePreconditionFailed, fmt.Sprintf("Unsupported property: %v", property)
	}
	return CodeOK, ""
}

func (m *Machine) applyExchangeDeclare(x *entry.ExchangeDeclare) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	x.Name = cleanName(x.Name)
	v := h.session.vhost
	m.provideExchange(v, x.Name)
	var code Code
	var text string
	var policies chosen
	switch old := v.exchange[x.Name]; {
	case x.Name == "":
		code = CodeAccessRefused
		text = textDefaultExchange
	case !x.Passive:
		if code, text = v.checkExchangeDeclare(x, old); code == CodeOK && old == nil {
			code, text = v.checkExchanges(&m.context, x.Name)
		}
		if old != nil {
			m.steps += len(old.Arguments)
		} else if code == CodeOK {
			policies, code, text = m.chooseForNew(v, exchangeSubject(x.Name), v.passedExchange(x.Name))
		}
	case old == nil:
		code, text = CodeNotFound, "no "+v.named("exchange", x.Name)
	}
	if code != CodeOK {
		m.refuse(h, entry.KindExchangeDeclare, code, text)
		return
	}
	if v.exchange[x.Name] == nil {
		kind, delayed, _ := v.exchangeType(x)
		row := exchangeRow{Vhost: v.Vhost, Name: x.Name, Type: kind, Delayed: delayed, Durable: x.Durable,
			AutoDelete: x.AutoDelete, Internal: x.Internal, Arguments: clone(x.Arguments)}
		row.Hashing = m.hashingFor(v, x)
		if declaresDeduplication(x) {
			v.Queues++
			m.touch(v)
			row.Cache = v.Queues
		}
		v.recordChosen(&row.chosenRow, policies)
		at, _ := v.searchExchange(x.Name)
		m.steps += stepsObject + (len(v.exchanges)-at)/pointersMoved
		m.touch(v.addExchange(row, policies))
		m.reportExchange(v, v.exchange[x.Name])
	}
	m.reply(h, entry.KindExchangeDeclare, x.NoWait)
}

// checkExchangeDeclare validates a non-passive declare. old is the existing exchange of that name,
// or nil.
func (v *vhost) checkExchangeDeclare(x *entry.ExchangeDeclare, old *exchange) (Code, string) {
	kind, delayed, ok := v.exchangeType(x)
	switch {
	case !ok && declaresDeduplication(x):
		return CodePreconditionFailed, fmt.Sprintf("exchange type '%s' needs feature level %d: finish the upgrade of the cluster",
			settings.TypeDeduplicating, feature.Deduplication)
	case !ok && delayed:
		return CodePreconditionFailed, "Invalid argument, 'x-delayed-type' must be an existing exchange type"
	case !ok:
		return CodePreconditionFailed, fmt.Sprintf("unknown exchange type '%s'", x.Type)
	}
	if old == nil {
		if reserved(x.Name) {
			return CodeAccessRefused, fmt.Sprintf("exchange name '%s' contains reserved prefix 'amq.*'", x.Name)
		}
		return v.checkExchangeArguments(x)
	}
	what := v.named("exchange", x.Name)
	if delayed != old.Delayed || (!delayed && (kind != old.Type || declaresDeduplication(x) != (old.Cache != 0))) {
		return inequivalent("type", what, x.Type, old.typeName())
	}
	for _, f := range []struct {
		name       string
		got, wants bool
	}{{"durable", x.Durable, old.Durable}, {"auto_delete", x.AutoDelete, old.AutoDelete}, {"internal", x.Internal, old.Internal}} {
		if f.got != f.wants {
			return inequivalent(f.name, what, fmt.Sprint(f.got), fmt.Sprint(f.wants))
		}
	}
	return compareArguments(what, old.Arguments, x.Arguments, settings.ExchangeArguments)
}

func inequivalent(field, what, got, current string) (Code, string) {
	return CodePreconditionFailed,
		fmt.Sprintf("inequivalent arg '%s' for %s: received '%s' but current is '%s'", field, what, got, current)
}

func (m *Machine) applyExchangeDelete(x *entry.ExchangeDelete) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	x.Name = cleanName(x.Name)
	v := h.session.vhost
	old := v.exchange[x.Name]
	switch {
	case x.Name == "":
		m.refuse(h, entry.KindExchangeDelete, CodeAccessRefused, textDefaultExchange)
		return
	case reserved(x.Name):
		m.refuse(h, entry.KindExchangeDelete, CodeAccessRefused,
			"deletion of system "+v.named("exchange", x.Name)+" not allowed")
		return
	case old != nil && x.IfUnused && len(old.from) > 0:
		m.refuse(h, entry.KindExchangeDelete, CodePreconditionFailed, v.named("exchange", x.Name)+" in use")
		return
	case old != nil && !m.deleteExchangeLater(v, old):
		m.deleteExchange(v, old)
	}
	m.reply(h, entry.KindExchangeDelete, x.NoWait)
}

// deleteExchange removes an exchange with its bindings, and then the auto-delete exchanges that
// have lost their last one.
func (m *Machine) deleteExchange(v *vhost, x *exchange) {
	m.doomed = append(m.doomed[:0], x)
	m.removeExchange(v, x)
	m.deleteDoomed(v)
}

// deleteDoomed deletes the exchanges that are marked for deletion, and the auto-delete exchanges
// that thereby lose their last binding, as far as the work budget allows. Each round is sorted,
// because replicas remove bindings in different orders.
func (m *Machine) deleteDoomed(v *vhost) {
	for done := 0; done < len(m.doomed); {
		round := m.doomed[done:]
		done = len(m.doomed)
		slices.SortFunc(round, func(a, b *exchange) int { return strings.Compare(a.Name, b.Name) })
		m.steps += len(round) * stepsCopy
		for _, x := range round {
			if !x.gone && !m.deleteExchangeLater(v, x) {
				m.removeExchange(v, x)
			}
		}
	}
	v.unlistExchanges(&m.context)
	clear(m.doomed)
	m.doomed = m.doomed[:0]
}

// removeExchange removes an exchange that is marked for deletion, with its bindings, but leaves it
// in the vhost's list.
func (m *Machine) removeExchange(v *vhost, x *exchange) {
	x.gone = true
	for len(x.from) > 0 {
		m.removeBinding(v, x.from[len(x.from)-1])
	}
	for len(x.to) > 0 {
		m.removeBinding(v, x.to[len(x.to)-1])
	}
	m.steps += stepsObject
	delete(v.exchange, x.Name)
	v.router.Delete(x.Name)
	v.ignoring.setExchange(x, false)
	if x.Delayed {
		v.delaying--
	}
	if x.Cache != 0 {
		v.keys.users--
		m.retireCache(v, x.Cache)
	}
	v.lastExchange = nil
	m.touch(x)
	m.reportExchange(v, x)
}

// unlistExchanges takes the deleted exchanges out of their vhost's list, in one pass if there are
// several.
func (v *vhost) unlistExchanges(cx *context) {
	switch len(v.exchanges) - len(v.exchange) {
	case 0:
	case 1:
		gone := slices.IndexFunc(cx.doomed, func(x *exchange) bool { return x.gone })
		at, _ := v.searchExchange(cx.doomed[gone].Name)
		cx.steps += (len(v.exchanges) - at) / pointersMoved
		v.exchanges = slices.Delete(v.exchanges, at, at+1)
	default:
		cx.steps += len(v.exchanges)
		v.exchanges = slices.DeleteFunc(v.exchanges, func(x *exchange) bool { return x.gone })
	}
}
