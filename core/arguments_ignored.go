package core

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/internal/lists"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A declaration that a release accepted must not fail, even if it asks for something that the
// broker does not do. This file finds such objects, so that the operator learns about them.

// ignoredListed is the largest number of objects that IgnoredArguments returns.
const ignoredListed = 16

const argumentPlacementTag = "x-member-placement-tag"

// IgnoredArgument is a part of a declaration, or of a policy, that has no effect.
type IgnoredArgument struct {
	Vhost  string
	Object string // the queue or exchange, with its vhost
	What   string // the argument, or the binding
	Why    string // the reason, and the consequence
}

// ignoring has the objects of a vhost that ask for something that the broker does not do.
type ignoring struct {
	queues    []*queue    // sorted by id
	exchanges []*exchange // sorted by name
}

// ignoredOf returns a queue's argument that has no effect and the reason, or two empty strings.
// own holds the queue's own arguments.
func (v *vhost) ignoredOf(s *settings.Queue, own message.Table) (argument, why string) {
	const keepsDuplicates = ", so the queue keeps duplicates"
	value, given := own.Get(settings.ArgumentDeduplication)
	_, hasAction := own.Get(settings.ArgumentTimeoutAction)
	_, hasPlacement := own.Get(argumentPlacementTag)
	switch on, valid := settings.SwitchOf(value); {
	case Builtin(s.DeadExchange).Writer == WrittenByBroker:
		return settings.ArgumentDeadExchange, onlyBroker(s.DeadExchange) + ", so no dead letter arrives there"
	case given && !valid && !s.Deduplicates:
		return settings.ArgumentDeduplication, "its value is neither true nor false" + keepsDuplicates
	case on && settings.TypeOf(own) == settings.Stream:
		return settings.ArgumentDeduplication, "a stream does not deduplicate" + keepsDuplicates
	case on && v.fragmented():
		return settings.ArgumentDeduplication, "a fragmented vhost does not deduplicate" + keepsDuplicates
	case hasAction && settings.TimeoutActionOf(own) == settings.ActionUnset:
		return settings.ArgumentTimeoutAction, "its value is neither close nor release, so a timeout may close the consumer's channel"
	case hasPlacement:
		return argumentPlacementTag, "replicas are placed for whole vhosts, so only the nodes' setting zone spreads them"
	}
	return "", ""
}

func onlyBroker(exchange string) string { return "only the broker publishes to '" + exchange + "'" }

// setQueue adds a queue to the list, or removes it.
func (list *ignoring) setQueue(q *queue, ignores bool) {
	at, there := searchQueue(list.queues, q.ID)
	list.queues = lists.With(list.queues, q, at, there, ignores)
}

// setExchange adds an exchange to the list, or removes it.
func (list *ignoring) setExchange(x *exchange, ignores bool) {
	at, there := slices.BinarySearchFunc(list.exchanges, x, func(a, b *exchange) int { return strings.Compare(a.Name, b.Name) })
	list.exchanges = lists.With(list.exchanges, x, at, there, ignores)
}

// IgnoredArguments returns up to 16 objects that ask for something that the broker does not do.
// Of a fragmented vhost, only the first fragment lists them.
func (m *View) IgnoredArguments() (list []IgnoredArgument) {
	if !m.has(feature.ProtectedReports) {
		return nil
	}
	for _, v := range m.vhosts {
		if !v.hidden() && v.fragment == 0 {
			list = v.appendIgnored(list)
		}
	}
	return list
}

func (v *vhost) appendIgnored(list []IgnoredArgument) []IgnoredArgument {
	const noMessage = ", so no message arrives there"
	for _, q := range fitting(v.ignoring.queues, list) {
		argument, why := v.ignoredOf(q.set, message.TableOf(q.Arguments))
		list = append(list, IgnoredArgument{v.Name, v.named("queue", q.Name), argument, why})
	}
	for _, x := range fitting(v.ignoring.exchanges, list) {
		why := onlyBroker(v.exchangeSettings(x).Text(settings.ArgumentAlternate)) + noMessage
		list = append(list, IgnoredArgument{v.Name, v.named("exchange", x.Name), settings.ArgumentAlternate, why})
	}
	for i := range builtinExchanges {
		if builtinExchanges[i].Writer != WrittenByBroker { // saves most lookups, in every vhost
			continue
		}
		x := v.exchange[builtinExchanges[i].Name]
		if x == nil {
			continue
		}
		for _, b := range fitting(x.to, list) {
			binding := "binding to '" + x.Name + "'"
			list = append(list, IgnoredArgument{v.Name, v.named("exchange", b.Source), binding, onlyBroker(x.Name) + noMessage})
		}
	}
	return list
}

// fitting returns the first objects, as many as the list has room for.
func fitting[T any](objects []T, list []IgnoredArgument) []T {
	return objects[:min(len(objects), ignoredListed-len(list))]
}
