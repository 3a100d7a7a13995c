package tunnel

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// The limits of a tunnel's input.
const (
	// ChannelMax is the highest channel number.
	ChannelMax = 4095
	// FrameBytesMax leaves room for the largest Discharge.
	FrameBytesMax = 4 << 20

	// settledMax limits the settlements of a Discharge.
	settledMax = 1 << 16
	// annotationsBytesMax limits the annotations of one settlement.
	annotationsBytesMax = 16 << 10
	// cursorBytesMax is the size of a browser's position in a queue with all priorities.
	cursorBytesMax = 256 * 8
	// requestBytesMax limits the names and arguments of a command, which come from one frame of AMQP 1.0.
	requestBytesMax = 256 << 10
)

// outcomes has the outcomes of a settlement by their numbers.
var outcomes = []entry.Outcome{
	entry.Accepted, entry.Rejected, entry.Released, entry.Modified, entry.Declined,
	entry.Released | entry.ByBroker, entry.Accepted | entry.Settled,
}

// appendCommand appends the frame of a front end's command. groupOf returns the Raft group of a part's session.
func appendCommand(dst []byte, cmd entry.Addressed, groupOf func(session uint64) uint64) []byte {
	channel := cmd.(entry.OnChannel).ChannelNumber()
	switch x := cmd.(type) {
	case *entry.ChannelOpen:
		return wire.AppendMethod(dst, channel, &wire.ChannelOpen{})
	case *entry.ChannelClose:
		if !x.Reply {
			return wire.AppendMethod(dst, channel, &wire.ChannelCloseOk{})
		}
		return wire.AppendMethod(dst, channel, &wire.ChannelClose{})
	case *entry.ConfirmSelect:
		return wire.AppendMethod(dst, channel, &wire.ConfirmSelect{NoWait: x.NoWait})
	case *entry.TxSelect:
		return wire.AppendMethod(dst, channel, &wire.TxSelect{})
	case *entry.Modify:
		return exact.AppendOn(dst, channel, new(settleOf(x)))
	case *entry.Discharge:
		return exact.AppendOn(dst, channel, dischargeOf(x, groupOf))
	}
	return exact.AppendOn(dst, channel, new(commandOf(cmd)))
}

func settleOf(x *entry.Modify) exact.Settle {
	return exact.Settle{
		Outcome: uint8(slices.Index(outcomes, x.Outcome)), First: x.First, Last: x.Last, Multiple: x.Multiple,
		Until: uint64(x.Until), Annotations: x.Remarks,
	}
}

func dischargeOf(x *entry.Discharge, groupOf func(session uint64) uint64) *exact.Discharge {
	var d exact.Discharge
	for rest := x.Settled; len(rest) > 0; {
		var m entry.Modify
		rest, _ = entry.Decode(rest, &m) // the front end has just encoded it
		d.Settled = append(d.Settled,
			exact.Settled{Group: groupOf(m.Session), Session: m.Session, Channel: m.Channel, Settle: settleOf(&m)})
	}
	return &d
}

type options = [4]bool

func commandOf(cmd entry.Addressed) exact.Command {
	binding := func(kind exact.Kind, b *entry.Binding) exact.Command {
		return exact.Command{Of: kind, Reply: !b.NoWait, Name: b.Destination, Source: b.Source, Key: b.Key, Arguments: b.Arguments}
	}
	switch x := cmd.(type) {
	case *entry.QueueDeclare:
		if x.Generated {
			return exact.Command{Of: exact.KindDeclareOwnQueue, Reply: !x.NoWait, Name: x.Name, Arguments: x.Arguments}
		}
		return exact.Command{
			Of: exact.KindDeclareQueue, Reply: !x.NoWait, Name: x.Name, Arguments: x.Arguments,
			Options: options{x.Passive, x.Durable, x.AutoDelete, x.Exclusive},
		}
	case *entry.ExchangeDeclare:
		return exact.Command{
			Of: exact.KindDeclareExchange, Reply: !x.NoWait, Name: x.Name, Key: x.Type, Arguments: x.Arguments,
			Options: options{x.Passive, x.Durable, x.AutoDelete, x.Internal},
		}
	case *entry.QueueBind:
		return binding(exact.KindBindQueue, &x.Binding)
	case *entry.ExchangeBind:
		return binding(exact.KindBindExchange, &x.Binding)
	case *entry.QueueUnbind:
		return binding(exact.KindUnbindQueue, &x.Binding)
	case *entry.ExchangeUnbind:
		return binding(exact.KindUnbindExchange, &x.Binding)
	case *entry.QueuePurge:
		return exact.Command{Of: exact.KindPurgeQueue, Reply: !x.NoWait, Name: x.Name}
	case *entry.QueueDelete:
		return exact.Command{Of: exact.KindDeleteQueue, Reply: !x.NoWait, Name: x.Name, Options: options{x.IfUnused, x.IfEmpty}}
	case *entry.ExchangeDelete:
		return exact.Command{Of: exact.KindDeleteExchange, Reply: !x.NoWait, Name: x.Name, Options: options{x.IfUnused}}
	case *entry.Consume:
		return exact.Command{Of: exact.KindConsume, Reply: !x.NoWait, Name: x.Queue, Arguments: x.Arguments, Options: options{x.NoAck}}
	case *entry.Cancel:
		return exact.Command{Of: exact.KindCancel, Reply: !x.NoWait}
	case *entry.Qos:
		return exact.Command{Of: exact.KindPrefetch, Reply: true, Number: uint64(x.Prefetch)}
	case *entry.Recover:
		return exact.Command{Of: exact.KindResend, Reply: !x.NoWait}
	case *entry.Credit:
		return exact.Command{Of: exact.KindCredit, Reply: x.Drain || x.Echo, Number: x.Count, Options: options{x.Drain}}
	case *entry.Browse:
		return exact.Command{Of: exact.KindBrowse, Reply: true, Name: x.Queue, Arguments: x.After, Number: uint64(x.Count)}
	case *entry.SessionStatus:
		return exact.Command{Of: exact.KindStatus, Reply: true}
	}
	panic(fmt.Sprintf("a tunnel cannot carry the command %T", cmd))
}

var errMalformed = errors.New("it is malformed")

// Client is the origin of a tunnel's commands.
type Client struct {
	User  string
	Group uint64 // of its session
}

// Command returns the command in a method of the extension. The session checks it further, as it does any other.
func (c Client) Command(channel uint16, id wire.ID, args []byte) (entry.Addressed, error) {
	ref := entry.Ref{Channel: channel}
	switch id {
	case exact.KindSettle.ID():
		var x exact.Settle
		if !exact.DecodeArguments(args, &x) {
			return nil, errMalformed
		}
		return modifyOf(ref, &x)
	case exact.KindDischarge.ID():
		return c.discharge(ref, args)
	}
	x := exact.Command{Of: exact.Kind(id.Method())}
	switch {
	case id.Class() != exact.Class:
		return nil, errors.New("a tunnel has no such method")
	case len(args) > requestBytesMax || !exact.DecodeArguments(args, &x):
		return nil, errMalformed
	case x.Of != exact.KindBrowse && len(x.Arguments) > 0:
		if err := message.Check(x.Arguments); err != nil {
			return nil, err
		}
	}
	if cmd := topologyOf(ref, &x); cmd != nil {
		return cmd, nil
	}
	return c.consumerCommand(ref, &x)
}

func modifyOf(ref entry.Ref, x *exact.Settle) (*entry.Modify, error) {
	if int(x.Outcome) >= len(outcomes) || x.First > x.Last {
		return nil, errMalformed
	}
	cmd := &entry.Modify{Until: int64(x.Until), Remarks: x.Annotations}
	cmd.Settle = entry.Settle{Ref: ref, Outcome: outcomes[x.Outcome], Multiple: x.Multiple, First: x.First, Last: x.Last}
	if x.Multiple != (cmd.Outcome&entry.Settled != 0) {
		return nil, errMalformed
	}
	if len(x.Annotations) == 0 && x.Until == 0 {
		return cmd, nil
	}
	annotations, err := message.ParseTable(x.Annotations)
	foreign := slices.ContainsFunc(annotations, func(f message.Field) bool { return !strings.HasPrefix(f.Key, "x-") })
	if err != nil || foreign || len(x.Annotations) > annotationsBytesMax || x.First != x.Last || cmd.Outcome.Fate() == entry.Accepted {
		return nil, errors.New("its annotations are not those of one modified outcome")
	}
	return cmd, nil
}

func (c Client) discharge(ref entry.Ref, args []byte) (entry.Addressed, error) {
	var x exact.Discharge
	if !exact.DecodeArguments(args, &x) || len(x.Settled) > settledMax {
		return nil, errMalformed
	}
	cmd := &entry.Discharge{Ref: ref}
	for i := range x.Settled {
		s := &x.Settled[i]
		on := entry.Ref{Session: s.Session, Channel: s.Channel}
		if s.Session != 0 && s.Group != c.Group { // after a vhost's move, the id could name another session
			on = entry.Ref{}
		}
		settled, err := modifyOf(on, &s.Settle)
		if err != nil || s.Multiple {
			return nil, errors.Join(errMalformed, err)
		}
		cmd.Settled = entry.Append(cmd.Settled, settled)
	}
	return cmd, nil
}

// topologyOf returns nil for a command that concerns no queue, exchange or binding with a name that the client chooses.
func topologyOf(ref entry.Ref, x *exact.Command) entry.Addressed {
	noWait, o := !x.Reply, x.Options
	binding := entry.Binding{Ref: ref, Destination: x.Name, Source: x.Source, Key: x.Key, NoWait: noWait, Arguments: x.Arguments}
	switch x.Of {
	case exact.KindDeclareQueue:
		return &entry.QueueDeclare{
			Ref: ref, Name: x.Name, Passive: o[0], Durable: o[1], AutoDelete: o[2], Exclusive: o[3], NoWait: noWait, Arguments: x.Arguments,
		}
	case exact.KindDeclareExchange:
		return &entry.ExchangeDeclare{
			Ref: ref, Name: x.Name, Type: x.Key, Passive: o[0], Durable: o[1], AutoDelete: o[2], Internal: o[3], NoWait: noWait,
			Arguments: x.Arguments,
		}
	case exact.KindBindQueue:
		return &entry.QueueBind{Binding: binding}
	case exact.KindBindExchange:
		return &entry.ExchangeBind{Binding: binding}
	case exact.KindUnbindQueue:
		return &entry.QueueUnbind{Binding: binding}
	case exact.KindUnbindExchange:
		return &entry.ExchangeUnbind{Binding: binding}
	case exact.KindPurgeQueue:
		return &entry.QueuePurge{Ref: ref, Name: x.Name, NoWait: noWait}
	case exact.KindDeleteQueue:
		return &entry.QueueDelete{Ref: ref, Name: x.Name, IfUnused: o[0], IfEmpty: o[1], NoWait: noWait}
	case exact.KindDeleteExchange:
		return &entry.ExchangeDelete{Ref: ref, Name: x.Name, IfUnused: o[0], NoWait: noWait}
	}
	return nil
}

// consumerCommand returns a command for a channel's one consumer or browser.
func (c Client) consumerCommand(ref entry.Ref, x *exact.Command) (entry.Addressed, error) {
	switch {
	case x.Of == exact.KindDeclareOwnQueue:
		if !frontend.IsOwnQueue(c.User, x.Name) { // otherwise a user could take the reply queue of another
			return nil, fmt.Errorf("%.255q is not a generated name of user %q", x.Name, c.User)
		}
		return &entry.QueueDeclare{Ref: ref, Name: x.Name, Exclusive: true, Generated: true, NoWait: !x.Reply, Arguments: x.Arguments}, nil
	case x.Of == exact.KindConsume:
		return &entry.Consume{Ref: ref, Queue: x.Name, Tag: frontend.LinkTag, NoAck: x.Options[0], NoWait: !x.Reply,
			Arguments: x.Arguments}, nil
	case x.Of == exact.KindCancel:
		return &entry.Cancel{Ref: ref, Tag: frontend.LinkTag, NoWait: !x.Reply}, nil
	case x.Of == exact.KindPrefetch && x.Reply && x.Number < 1<<32:
		return &entry.Qos{Ref: ref, Prefetch: uint32(x.Number)}, nil
	case x.Of == exact.KindResend:
		return &entry.Recover{Ref: ref, NoWait: !x.Reply}, nil
	case x.Of == exact.KindCredit && x.Number < 1<<63:
		return &entry.Credit{Ref: ref, Count: x.Number, Drain: x.Reply && x.Options[0], Echo: x.Reply && !x.Options[0]}, nil
	case x.Of == exact.KindBrowse && x.Reply && len(x.Arguments) <= cursorBytesMax:
		return &entry.Browse{Ref: ref, Queue: x.Name, After: x.Arguments, Count: uint32(min(x.Number, core.BrowsePageMax))}, nil
	case x.Of == exact.KindStatus && x.Reply:
		return &entry.SessionStatus{Ref: ref}, nil
	case x.Of == exact.KindProgress && !x.Reply && x.Name != "":
		note := &entry.ReaderNote{Ref: ref, Tag: frontend.LinkTag}
		codeCounts(exact.Decoder([]byte(x.Name)), note)
		return note, nil
	case x.Of == exact.KindProgress && !x.Reply:
		return &entry.Progress{Ref: ref, Tag: frontend.LinkTag, Offset: x.Number}, nil
	}
	return nil, errors.New("a tunnel has no such command")
}
