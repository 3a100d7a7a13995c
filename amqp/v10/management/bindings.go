package management

import (
	"fmt"
	"hash/fnv"
	"net/url"
	"strings"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// binding is a binding as a management request describes it.
type binding struct {
	entry.Binding
	toQueue bool
}

// command returns a function that builds the bind command, or with undo the unbind command.
func (b *binding) command(undo bool) func(entry.Ref) entry.Addressed {
	return func(ref entry.Ref) entry.Addressed {
		b.Ref = ref
		switch {
		case b.toQueue && undo:
			return &entry.QueueUnbind{Binding: b.Binding}
		case b.toQueue:
			return &entry.QueueBind{Binding: b.Binding}
		case undo:
			return &entry.ExchangeUnbind{Binding: b.Binding}
		}
		return &entry.ExchangeBind{Binding: b.Binding}
	}
}

func bind(r *Request, _, _ string) (Response, *Step) {
	f, err := fieldsOf(r.Body)
	if err != nil {
		return wrong("the body of POST /bindings: %v", err)
	}
	b := &binding{
		Binding: entry.Binding{
			Source:      f.text("source"),
			Destination: f.text("destination_queue"),
			Key:         f.text("binding_key"),
			Arguments:   f.arguments(),
		},
	}
	if b.toQueue = b.Destination != ""; !b.toQueue {
		b.Destination = f.text("destination_exchange")
	}
	if b.Destination == "" {
		return wrong("the body of POST /bindings names neither destination_queue nor destination_exchange")
	}
	return one(b.command(false), done, linking)
}

// bindingOf parses a binding from a location path or a query string.
func bindingOf(text, separator string, unescape func(string) (string, error)) (b *binding, hash string, ok bool) {
	b = &binding{}
	for _, field := range strings.Split(text, separator) {
		key, value, _ := strings.Cut(field, "=")
		value, err := unescape(value)
		if err != nil {
			return nil, "", false
		}
		switch key {
		case "src":
			b.Source = session.CleanName(value)
		case "dstq":
			b.Destination = session.CleanName(value)
			b.toQueue = true
		case "dste":
			b.Destination = session.CleanName(value)
		case "key":
			b.Key = value
		case "args":
			hash = value
		}
	}
	return b, hash, b.Source != "" && b.Destination != ""
}

// bound looks up the bindings with b's source, destination and key, and passes them to the
// callback. It first declares the source passively, so that this node's state includes every change
// that the client has seen.
func (r *Request) bound(b *binding, then func([]core.BindingInfo) (Response, *Step)) (Response, *Step) {
	look := func(ref entry.Ref) entry.Addressed {
		return &entry.ExchangeDeclare{Ref: ref, Name: b.Source, Passive: true}
	}
	return Response{}, &Step{look, func(e *session.Event) (Response, *Step) {
		if e.Kind == core.EffectRefused && e.Code != core.CodeNotFound {
			return refused(e, nil), nil
		}
		var list []core.BindingInfo
		for _, x := range r.Look.Bindings(r.Vhost, b.Source, b.Destination, b.toQueue) {
			if x.Key == b.Key {
				list = append(list, x)
			}
		}
		return then(list)
	}}
}

func getBindings(r *Request, _, query string) (Response, *Step) {
	b, _, ok := bindingOf(query, "&", url.QueryUnescape)
	if !ok {
		return wrong("GET /bindings needs src, and dstq or dste")
	}
	return r.bound(b, func(bound []core.BindingInfo) (Response, *Step) {
		list := amqp10.List{}
		for _, x := range bound {
			list = append(list, about(&x))
		}
		return Response{200, list}, nil
	})
}

// about returns the description of a binding for a response.
func about(x *core.BindingInfo) amqp10.Map {
	table, _ := message.ParseTable(x.Arguments)
	short, long := "dste", "destination_exchange"
	if x.ToQueue {
		short, long = "dstq", "destination_queue"
	}
	location := fmt.Sprintf("/bindings/src=%s;%s=%s;key=%s;args=%s",
		escape(x.Source), short, escape(x.Destination), escape(x.Key), hashOf(x.Arguments))
	return amqp10.Map{
		{Key: "source", Value: x.Source}, {Key: long, Value: x.Destination}, {Key: "binding_key", Value: x.Key},
		{Key: "arguments", Value: convert.Map(table)}, {Key: "location", Value: location},
	}
}

// escape percent-encodes all but letters, digits and "-._~".
func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// hashOf returns a hash of a binding's arguments, or "" if it has none. It distinguishes bindings
// that are otherwise equal.
func hashOf(arguments []byte) string {
	if table, _ := message.ParseTable(arguments); len(table) == 0 {
		return ""
	}
	h := fnv.New64a()
	_, _ = h.Write(arguments)
	return fmt.Sprintf("%x", h.Sum64())
}

func unbind(r *Request, location, _ string) (Response, *Step) {
	b, hash, ok := bindingOf(location, ";", url.PathUnescape)
	switch {
	case !ok:
		return wrong("path '%s' names no binding", r.Path)
	case hash == "":
		return one(b.command(true), done, nil)
	}
	return r.bound(b, func(bound []core.BindingInfo) (Response, *Step) {
		for _, x := range bound {
			if hashOf(x.Arguments) == hash {
				b.Arguments = x.Arguments
				return one(b.command(true), done, nil)
			}
		}
		return Response{204, nil}, nil
	})
}
