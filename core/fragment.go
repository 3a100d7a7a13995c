package core

import (
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A fragmented vhost is a vhost of the same name and id in each of several groups. The fragments
// have the same topology, and each has its own sessions and messages. See
// cmd/internal/cluster/fragments/DESIGN.md.

// FragmentsMax is the maximum number of fragments of a vhost.
const FragmentsMax = 64

// fragmentShift is the lowest bit of a message's number that names its fragment.
const fragmentShift = 46

// FragmentOf returns the fragment that has the message with a number.
func FragmentOf(number uint64) int { return int(number >> fragmentShift % FragmentsMax) }

// fragmentRow is the part of a vhost's row that only a fragment has.
type fragmentRow struct {
	Fragments entry.Fragments
	Topology  entry.Topology
}

func (f *fragmentRow) code(c *codec.Coder) {
	c.Text((*string)(&f.Fragments))
	c.U64(&f.Topology.Version)
	c.U64(&f.Topology.Step)
}

// milestones are the topology versions at which a queue of a fragmented vhost was created and last
// purged. They are equal in all fragments.
type milestones struct{ Created, Purged uint64 }

func (v *vhost) fragmented() bool { return v.Fragments != "" }

// openFragment sets the derived fields of a vhost in a group.
func (v *vhost) openFragment(group uint64) {
	if !v.fragmented() {
		return
	}
	v.fragment = max(v.Fragments.Index(group), 0)
	// Queue ids differ between fragments, and a hashing exchange must choose the same queue in each.
	v.router.PlaceQueues(func(id uint32) uint64 { return xxhash.Sum64String(v.queue[id].Name) })
}

// share returns this fragment's part of a length limit. The parts add up to the limit, except that
// none is 0 unless the limit is.
func (v *vhost) share(limit int64) int64 {
	n := int64(v.Fragments.Len())
	if n == 0 || limit <= 0 {
		return limit
	}
	return max((limit-int64(v.fragment)+n-1)/n, 1)
}

// QueueShare is a fragment's part of a queue's length limits. Each is -1 for no limit.
type QueueShare struct {
	Group               uint64
	MaxLength, MaxBytes int64
}

func (q *queue) shareInfo() *QueueShare {
	if !q.vhost.fragmented() {
		return nil
	}
	return &QueueShare{q.vhost.Fragments.Groups()[q.vhost.fragment], q.set.MaxLength, q.set.MaxBytes}
}

// FragmentRefusal returns why a fragmented vhost refuses a command with CodeNotImplemented, or "".
func FragmentRefusal(vhost string, cmd entry.Command) string {
	unsupported, reason := unfragmentable(cmd)
	return refusalInFragments(vhost, unsupported, reason)
}

// FragmentRefusalAt is FragmentRefusal for a command that creates its object at a feature level. A
// queue with x-message-deduplication that already exists may always be declared again.
func FragmentRefusalAt(level uint64, vhost string, cmd entry.Command) string {
	if x, ok := cmd.(*entry.QueueDeclare); ok && AsksForMessageGroups(x) && feature.MessageGroups.In(level) {
		return refusalInFragments(vhost, messageGroupsApart, notInOrder)
	}
	if !settings.ChecksDeduplication(level) {
		return FragmentRefusal(vhost, cmd)
	}
	unsupported, reason := unfragmentableIfNew(cmd)
	return refusalInFragments(vhost, unsupported, reason)
}

func unfragmentableIfNew(cmd entry.Command) (unsupported, reason string) {
	if x, ok := cmd.(*entry.QueueDeclare); ok && !x.Passive && settings.AsksForDeduplication(message.TableOf(x.Arguments)) {
		return settings.ArgumentDeduplication, keysApart
	}
	return unfragmentable(cmd)
}

// fragmentRefusal is like FragmentRefusal, but follows the rules of the group's feature level.
func (v *vhost) fragmentRefusal(cmd entry.Command) string {
	if x, ok := cmd.(*entry.QueueDeclare); ok && v.queueByName[cleanName(x.Name)] == nil {
		return FragmentRefusalAt(v.header.Level, v.Name, cmd)
	}
	unsupported, reason := unfragmentable(cmd)
	if unsupported == settings.ArgumentDeduplication && !v.has(feature.Deduplication) {
		return ""
	}
	return refusalInFragments(v.Name, unsupported, reason)
}

func refusalInFragments(vhost, unsupported, reason string) string {
	if unsupported == "" {
		return ""
	}
	return fmt.Sprintf("vhost '%s' is fragmented and does not support %s: %s", vhost, unsupported, reason)
}

const (
	oneFragment  = "a fragment knows only its own clients; use an ordinary vhost"
	useOrdinary  = "use an ordinary vhost"
	notAtomic    = "the fragments cannot be checked at one moment; delete without the condition"
	notInOrder   = "the fragments have no common order; use an ordinary vhost"
	keysApart    = "a fragment knows only its own messages; use an ordinary vhost"
	reportsApart = "the event and log exchanges"

	messageGroupsApart = "message groups"
)

func unfragmentable(cmd entry.Command) (unsupported, reason string) {
	switch x := cmd.(type) {
	case *entry.QueueDeclare:
		return unfragmentableQueue(x)
	case *entry.QueueDelete:
		if x.IfEmpty || x.IfUnused {
			return "if-empty and if-unused for queues", notAtomic
		}
	case *entry.Consume:
		if x.Exclusive {
			return "exclusive consumers", oneFragment
		}
	case *entry.Browse:
		return "browsing a queue", notInOrder
	case *entry.ExchangeDeclare:
		if !x.Passive && !reserved(x.Name) && declaresDeduplication(x) {
			return settings.ArgumentDeduplication, keysApart
		}
		return unfragmentableExchange(x.Name)
	case *entry.QueueBind:
		return unfragmentableExchange(x.Source)
	case *entry.ExchangeBind:
		return unfragmentableExchange(x.Source)
	case *entry.PolicySet:
		if _, expires := message.TableOf(x.Definition).Get("expires"); expires {
			return "the policy key expires", oneFragment
		}
		if settings.AsksForDeduplication(message.TableOf(x.Definition)) {
			return settings.ArgumentDeduplication, keysApart
		}
	}
	return "", ""
}

func unfragmentableExchange(name string) (unsupported, reason string) {
	if Builtin(name).OnDemand {
		return reportsApart, useOrdinary
	}
	return "", ""
}

func unfragmentableQueue(x *entry.QueueDeclare) (unsupported, reason string) {
	arguments := message.TableOf(x.Arguments)
	_, expires := arguments.Get("x-expires")
	single, _ := arguments.Get("x-single-active-consumer")
	switch {
	case isReplies(x.Name):
		return "direct reply-to", oneFragment
	case x.Passive:
	case x.Exclusive:
		return "exclusive queues", oneFragment
	case x.AutoDelete:
		return "auto-delete queues", oneFragment
	case x.Generated:
		return "server-named queues", "give the queue a name"
	case expires:
		return "x-expires", oneFragment
	case single == true:
		return "single active consumer", oneFragment
	case settings.TypeOf(arguments) == settings.Stream:
		return "streams", notInOrder
	}
	return "", ""
}

// FragmentUse describes the clients of one fragment.
type FragmentUse struct {
	Sessions       int
	MaxConnections int64 // of the whole vhost, -1 for no limit
	// Connections counts the connections with the requested client id. Sole is set if one holds that
	// id exclusively.
	Connections int
	Sole        bool
}

// FragmentUse describes the clients of a vhost's fragment in this group. clientID is the digest of
// a client id whose connections are to be counted, or "".
func (m *View) FragmentUse(vhost, clientID string) FragmentUse {
	v := m.vhost[vhost]
	if v == nil {
		return FragmentUse{MaxConnections: none}
	}
	use := v.clients[clientID]
	return FragmentUse{
		Sessions:       v.limitedSessions(),
		MaxConnections: v.MaxConnections,
		Connections:    use.connections,
		Sole:           use.sole != nil,
	}
}
