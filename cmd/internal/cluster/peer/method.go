package peer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// DefaultTimeout applies to a Method without a Timeout.
const DefaultTimeout = 2 * time.Second

// ErrUnknownMethod is wrapped by the error of a call to a node that has no handler for the method.
var ErrUnknownMethod = errors.New("the node runs another version, which does not support this query")

// None is the request of a method without arguments.
type None struct{}

// Method is a question that one node asks another. Nodes of different versions call each other, so
// the name and the JSON fields of a released method must stay.
//
// Request is a struct, which is sent as a JSON object whose first field is "want": Name. Response
// is sent as JSON, or unchanged if it is a []byte.
type Method[Request, Response any] struct {
	Name    string
	Timeout time.Duration
	// Prefixed sends a zero byte and Name before the request, instead of the field "want". The request
	// may then be a []byte too.
	Prefixed bool
}

// Serve registers the function with which a node answers the method.
func (m Method[Request, Response]) Serve(r *Router, answer func(Request) Response) {
	m.ServeFrom(r, func(_ uint64, q Request) (Response, error) { return answer(q), nil })
}

// ServeFrom registers a handler that needs the calling node's id, or can fail. After an error
// another node gets an empty response, which is not valid JSON.
func (m Method[Request, Response]) ServeFrom(r *Router, answer func(from uint64, q Request) (Response, error)) {
	if r.handlers[m.key()] != nil {
		panic("the method " + m.Name + " has two handlers")
	}
	r.handlers[m.key()] = served[Request, Response]{m, answer}
}

// Call returns the response of a node, which may be this one.
func (m Method[Request, Response]) Call(ctx context.Context, r *Router, node uint64, q Request) (response Response, err error) {
	if own, ok := r.handlers[m.key()].(served[Request, Response]); ok && node == r.self {
		return own.answer(node, q)
	}
	text, err := m.encodeRequest(q)
	if err != nil {
		return response, err
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(m.Timeout, DefaultTimeout))
	defer cancel()
	if text, err = r.network.Ask(ctx, node, text); err != nil {
		return response, err
	}
	if string(text) == unknown {
		return response, fmt.Errorf("node %d: %w", node, ErrUnknownMethod)
	}
	return decode[Response](text)
}

// CallAll calls several nodes concurrently. Each node is a key of exactly one of the results.
func (m Method[Request, Response]) CallAll(
	ctx context.Context, r *Router, nodes []uint64, q Request,
) (responses map[uint64]Response, failed map[uint64]error) {
	var mu sync.Mutex
	responses = map[uint64]Response{}
	failed = map[uint64]error{}
	task.Each(r.log, panics.Request, nodes, func(_ int, node uint64) {
		var response Response
		err := panics.Try(r.log, panics.Request, func() (err error) {
			response, err = m.Call(ctx, r, node, q)
			return err
		})
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failed[node] = err
		} else {
			responses[node] = response
		}
	})
	return responses, failed
}

// key returns the bytes with which every request of the method begins.
func (m Method[Request, Response]) key() string {
	if m.Prefixed {
		return "\x00" + m.Name
	}
	return `{"want":"` + m.Name + `"`
}

func (m Method[Request, Response]) encodeRequest(q Request) ([]byte, error) {
	body, err := encode(q)
	switch {
	case err != nil:
		return nil, err
	case m.Prefixed:
	case string(body) == "{}":
		body = body[1:]
	default:
		body[0] = ',' // the key has opened the object
	}
	return append([]byte(m.key()), body...), nil
}

// unknown is the response of every release to a method that it does not know.
const unknown = "null"

func encode(value any) ([]byte, error) {
	if raw, ok := value.([]byte); ok {
		return raw, nil
	}
	text, err := json.Marshal(value)
	if string(text) == unknown {
		text = append(text, '\n') // a nil slice must not read as an unknown method
	}
	return text, err
}

func decode[T any](text []byte) (value T, err error) {
	if raw, ok := any(text).(T); ok {
		return raw, nil
	}
	err = json.Unmarshal(text, &value)
	return value, err
}
