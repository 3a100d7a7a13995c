package management

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// IsAPI reports whether a request to /management is for the admin API, as opposed to one of
// RabbitMQ's operations on queues, exchanges and bindings.
func (r *Request) IsAPI() bool { return strings.HasPrefix(r.Path, "/api/") }

// ForAPI translates a request for the admin API. Its body is JSON in a string or a binary, or a map
// or a list, which becomes JSON.
func (r *Request) ForAPI() (x endpoint.APIRequest, err error) {
	x = endpoint.APIRequest{Method: r.Method, Path: r.Path}
	switch body := r.Body.(type) {
	case nil:
	case string:
		x.Body = []byte(body)
	case amqp10.Binary:
		x.Body = append(x.Body, body...)
	default:
		var value any
		if value, err = jsonValue(body); err == nil {
			x.Body, err = json.Marshal(value)
		}
	}
	return x, err
}

// jsonValue converts an AMQP 1.0 value for encoding as JSON. It refuses the types that JSON could
// not carry unchanged.
func jsonValue(v any) (any, error) {
	switch v := v.(type) {
	case nil, bool, int8, int16, int32, int64, uint8, uint16, uint32, uint64, float32, float64:
		return v, nil
	case amqp10.Symbol:
		return jsonValue(string(v))
	case string:
		if !utf8.ValidString(v) {
			return nil, errors.New("a string is not valid UTF-8")
		}
		return v, nil
	case amqp10.Array:
		return jsonValue(amqp10.List(v))
	case amqp10.List:
		list := make([]any, len(v))
		for i := range v {
			var err error
			if list[i], err = jsonValue(v[i]); err != nil {
				return nil, err
			}
		}
		return list, nil
	case amqp10.Map:
		object := make(map[string]any, len(v))
		for _, p := range v {
			key, _ := jsonValue(p.Key)
			name, ok := key.(string)
			if !ok {
				return nil, errors.New("a map has a key that is not a string")
			}
			var err error
			if object[name], err = jsonValue(p.Value); err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
		}
		return object, nil
	}
	return nil, fmt.Errorf("JSON has no value of type %T", v)
}

// FromAPI returns the admin API's body as a string, as a binary if it is not text, or as null.
func FromAPI(x endpoint.APIResponse) Response {
	switch {
	case len(x.Body) == 0:
		return Response{x.Status, nil}
	case utf8.Valid(x.Body):
		return Response{x.Status, string(x.Body)}
	}
	return Response{x.Status, amqp10.Binary(x.Body)}
}
