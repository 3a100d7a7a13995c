package peer

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"slices"
)

// Network carries a request to another node's Router.Answer. *replication.Node implements it.
type Network interface {
	Ask(ctx context.Context, node uint64, request []byte) ([]byte, error)
}

// Router has one node's handlers, and its connection to the other nodes.
type Router struct {
	self     uint64
	log      *slog.Logger
	network  Network
	handlers map[string]handler // by Method.key
}

// NewRouter returns the Router of the node with the id self.
func NewRouter(self uint64, log *slog.Logger) *Router {
	return &Router{self: self, log: log, handlers: map[string]handler{}}
}

// Connect sets the network that calls use.
func (r *Router) Connect(network Network) { r.network = network }

// Answer returns the response to another node's request.
func (r *Router) Answer(from uint64, request []byte) []byte {
	for key, h := range r.handlers {
		if bytes.HasPrefix(request, []byte(key)) {
			response, err := h.respond(from, request)
			if err != nil {
				r.log.Debug("cannot answer another node", "node", from, "request", key, "error", err)
			}
			return response
		}
	}
	return []byte(unknown)
}

// Examples returns an encoded request of every served method, for the test that pins their formats.
// fill receives a pointer to each request, and sets its fields.
func (r *Router) Examples(fill func(request any)) (requests []string) {
	for _, key := range slices.Sorted(maps.Keys(r.handlers)) {
		requests = append(requests, r.handlers[key].example(fill))
	}
	return requests
}

// handler is a served method of any request and response types.
type handler interface {
	respond(from uint64, request []byte) ([]byte, error)
	example(fill func(any)) string
}

type served[Request, Response any] struct {
	method Method[Request, Response]
	answer func(from uint64, q Request) (Response, error)
}

func (s served[Request, Response]) respond(from uint64, request []byte) ([]byte, error) {
	if s.method.Prefixed {
		request = request[len(s.method.key()):]
	}
	q, err := decode[Request](request)
	if err != nil {
		return nil, err
	}
	response, err := s.answer(from, q)
	if err != nil {
		return nil, err
	}
	return encode(response)
}

func (s served[Request, Response]) example(fill func(any)) string {
	var q Request
	fill(&q)
	text, _ := s.method.encodeRequest(q) // after an error the example is empty, which fails the test
	return string(text)
}
