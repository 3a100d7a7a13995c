package management

import (
	"errors"
	"fmt"
	"math"

	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// fields are the body of a request: a map whose keys are strings.
type fields map[string]any

// fieldsOf reads the body of a request. It returns an error for a value that the command could not
// carry: without that value the request would declare something else.
func fieldsOf(body any) (fields, error) {
	m, ok := body.(amqp10.Map)
	if !ok && body != nil {
		return nil, errors.New("it must be a map")
	}
	f := fields{}
	for _, p := range m {
		key, isText := amqp10.Text(p.Key)
		if !isText || p.Value == nil {
			continue
		}
		if err := checkField(key, p.Value); err != nil {
			return nil, fmt.Errorf("'%s': %w", key, err)
		}
		f[key] = p.Value
	}
	return f, nil
}

func checkField(key string, value any) error {
	switch key {
	case "type", "source", "destination_queue", "destination_exchange", "binding_key":
		if _, ok := amqp10.Text(value); !ok {
			return errors.New("the value must be a string")
		}
	case "durable", "exclusive", "auto_delete", "internal":
		if _, ok := value.(bool); !ok {
			return errors.New("the value must be a boolean")
		}
	case "arguments":
		if _, ok := value.(amqp10.Map); !ok {
			return errors.New("the value must be a map")
		}
		return checkArgument(value)
	}
	return nil
}

// checkArgument returns an error if a field table cannot hold a value.
func checkArgument(value any) error {
	switch x := value.(type) {
	case amqp10.UUID, amqp10.Char, amqp10.Decimal, amqp10.Described:
		return errors.New("uuid, char, decimal and described values are not supported: use a string")
	case uint64:
		if x > math.MaxInt64 {
			return fmt.Errorf("%d is too large, at most %d is allowed", x, int64(math.MaxInt64))
		}
	case amqp10.Array:
		return checkArgument(amqp10.List(x))
	case amqp10.List:
		for _, item := range x {
			if err := checkArgument(item); err != nil {
				return err
			}
		}
	case amqp10.Map:
		for _, p := range x {
			key, isText := amqp10.Text(p.Key)
			if !isText || len(key) > math.MaxUint8 {
				return fmt.Errorf("keys must be strings of at most %d bytes", math.MaxUint8)
			}
			if err := checkArgument(p.Value); err != nil {
				return fmt.Errorf("'%s': %w", key, err)
			}
		}
	}
	return nil
}

func (f fields) text(key string) string {
	s, _ := amqp10.Text(f[key])
	return s
}

func (f fields) truth(key string, other bool) bool {
	if b, ok := f[key].(bool); ok {
		return b
	}
	return other
}
