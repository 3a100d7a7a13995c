package management

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// Request is a client's request to /management.
type Request struct {
	Method, Path string
	Body         any // a value from amqp10.Parse
	Vhost        string
	Look         endpoint.Look
	// SetToken receives the body of PUT /auth/tokens; may be nil.
	SetToken func(token string)
}

// Response is the reply to a Request. Status is an HTTP status code. After an error, Body is a
// string.
type Response struct {
	Status int
	Body   any
}

// Step is one state machine command that a management request needs. The function Then turns the
// command's reply or refusal into the response, or into the next Step.
type Step struct {
	Command func(entry.Ref) entry.Addressed
	Then    func(*session.Event) (Response, *Step)
}

// Begin returns the first command to run for a management request, or the response if the request
// needs no command.
func Begin(r *Request) (Response, *Step) {
	path, query, _ := strings.Cut(r.Path, "?")
	parts := strings.Split(strings.TrimPrefix(path, "/"), "/")
	for i, p := range parts {
		text, err := url.PathUnescape(p)
		if err != nil {
			return wrong("path '%s' has invalid percent-encoding: write %% as %%25", r.Path)
		}
		if parts[0] != "bindings" { // a binding's fields are unescaped later, after they are split
			parts[i] = text
		}
	}
	for _, x := range routes {
		if x.method == r.Method && x.kind == parts[0] && x.parts == len(parts) && (x.last == "" || x.last == parts[len(parts)-1]) {
			name := parts[min(1, len(parts)-1)]
			if name == "" {
				return wrong("%s %s has an empty name", r.Method, path)
			}
			return x.begin(r, name, query)
		}
	}
	return Response{404, "no such operation: " + r.Method + " " + path}, nil
}

// routes are the supported operations, such as GET /queues/Q.
var routes = []struct {
	method, kind string
	parts        int
	last         string
	begin        func(r *Request, name, query string) (Response, *Step)
}{
	{"GET", "queues", 2, "", getQueue},
	{"PUT", "queues", 2, "", putQueue},
	{"DELETE", "queues", 2, "", deleteQueue},
	{"DELETE", "queues", 3, "messages", purgeQueue},
	{"PUT", "exchanges", 2, "", putExchange},
	{"DELETE", "exchanges", 2, "", deleteExchange},
	{"POST", "bindings", 1, "", bind},
	{"GET", "bindings", 1, "", getBindings},
	{"DELETE", "bindings", 2, "", unbind},
	{"PUT", "auth", 2, "tokens", setToken},
}

// setToken passes on a new secret, as connection.update-secret does.
func setToken(r *Request, _, _ string) (Response, *Step) {
	token, ok := r.Body.(amqp10.Binary)
	if !ok {
		return wrong("the body of PUT /auth/tokens must be the token, as a binary value")
	}
	if r.SetToken != nil {
		r.SetToken(string(token))
	}
	return done(nil), nil
}

// one returns the step of a request that needs a single command. done builds the response from its
// reply. statuses override the usual status of some refusals, to match RabbitMQ.
func one(command func(entry.Ref) entry.Addressed, done func(*session.Event) Response, statuses map[core.Code]int) (Response, *Step) {
	return Response{}, &Step{command, func(e *session.Event) (Response, *Step) {
		if e.Kind == core.EffectRefused {
			return refused(e, statuses), nil
		}
		return done(e), nil
	}}
}

var (
	declaring = map[core.Code]int{core.CodePreconditionFailed: 409}
	linking   = map[core.Code]int{core.CodeNotFound: 400}
)

func wrong(format string, args ...any) (Response, *Step) {
	return Response{400, fmt.Sprintf(format, args...)}, nil
}

// done returns the empty response for success.
func done(*session.Event) Response { return Response{204, nil} }

// refused returns the response to a refused command.
func refused(e *session.Event, statuses map[core.Code]int) Response {
	status := 400
	switch {
	case strings.HasPrefix(e.Text, "unknown exchange type"):
	case statuses[e.Code] != 0:
		status = statuses[e.Code]
	case e.Code == core.CodeNotFound:
		status = 404
	case e.Code == core.CodeAccessRefused:
		status = 403
	}
	return Response{status, e.Text}
}
