package management

import (
	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// arguments returns the request's arguments as an encoded AMQP 0-9-1 table.
func (f fields) arguments() []byte {
	m, _ := f["arguments"].(amqp10.Map)
	if len(m) == 0 {
		return nil
	}
	return message.AppendTable(nil, convert.Table(m))
}

func getQueue(r *Request, name, _ string) (Response, *Step) {
	name = session.CleanName(name) // the lookup needs the normalised name
	return one(func(ref entry.Ref) entry.Addressed { return &entry.QueueDeclare{Ref: ref, Name: name, Passive: true} },
		func(*session.Event) Response { return r.queue(name, 200) }, nil)
}

func putQueue(r *Request, name, _ string) (Response, *Step) {
	f, err := fieldsOf(r.Body)
	if err != nil {
		return wrong("the body of PUT %s: %v", r.Path, err)
	}
	name = session.CleanName(name) // the lookup needs the normalised name
	x := &entry.QueueDeclare{
		Name:       name,
		Durable:    f.truth("durable", true),
		Exclusive:  f.truth("exclusive", false),
		AutoDelete: f.truth("auto_delete", false),
		Arguments:  f.arguments(),
	}
	return one(func(ref entry.Ref) entry.Addressed {
		x.Ref = ref
		return x
	}, func(e *session.Event) Response {
		if e.Count > 0 {
			return r.queue(name, 201)
		}
		return r.queue(name, 200)
	}, declaring)
}

// queue returns the response that describes a queue, or status 404 if the queue has been deleted
// meanwhile.
func (r *Request) queue(name string, status int) Response {
	q, there := r.Look.Queue(r.Vhost, name)
	if !there {
		return Response{404, "no queue '" + name + "' in vhost '" + r.Vhost + "'"}
	}
	replicas := make(amqp10.Array, len(q.Replicas))
	for i, node := range q.Replicas {
		replicas[i] = node
	}
	table, _ := message.ParseTable(q.Arguments)
	pair := func(key string, value any) amqp10.Pair { return amqp10.Pair{Key: key, Value: value} }
	return Response{status, amqp10.Map{
		pair("name", name), pair("vhost", r.Vhost), pair("durable", q.Durable),
		pair("auto_delete", q.AutoDelete), pair("exclusive", q.Exclusive),
		pair("type", q.Type), pair("leader", q.Leader), pair("replicas", replicas), pair("arguments", convert.Map(table)),
		pair("message_count", uint64(q.Ready)), pair("consumer_count", uint32(q.Consumers)),
	}}
}

// counted returns the response to a purge or a delete, with the number of removed messages.
func counted(e *session.Event) Response {
	return Response{200, amqp10.Map{{Key: "message_count", Value: uint64(e.Messages)}}}
}

func deleteQueue(_ *Request, name, _ string) (Response, *Step) {
	return one(func(ref entry.Ref) entry.Addressed { return &entry.QueueDelete{Ref: ref, Name: name} }, counted, nil)
}

func purgeQueue(_ *Request, name, _ string) (Response, *Step) {
	return one(func(ref entry.Ref) entry.Addressed { return &entry.QueuePurge{Ref: ref, Name: name} }, counted, nil)
}

func putExchange(r *Request, name, _ string) (Response, *Step) {
	f, err := fieldsOf(r.Body)
	if err != nil {
		return wrong("the body of PUT %s: %v", r.Path, err)
	}
	name = session.CleanName(name)
	x := &entry.ExchangeDeclare{
		Name: name, Type: f.text("type"), Durable: f.truth("durable", true), AutoDelete: f.truth("auto_delete", false),
		Internal: f.truth("internal", false), Arguments: f.arguments(),
	}
	if x.Type == "" {
		x.Type = "direct"
	}
	return one(func(ref entry.Ref) entry.Addressed {
		x.Ref = ref
		return x
	}, done, declaring)
}

func deleteExchange(_ *Request, name, _ string) (Response, *Step) {
	return one(func(ref entry.Ref) entry.Addressed { return &entry.ExchangeDelete{Ref: ref, Name: name} }, done, nil)
}
