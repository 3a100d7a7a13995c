package expression

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Properties returns the filter of an amqp:properties-filter.
func Properties(value any) (Filter, error) {
	return allOf(value, func(name string) (func(*Message) (any, bool), error) {
		index := slices.Index(propertyNames, name)
		if index < 0 {
			return nil, fmt.Errorf("no property is named %.64q: the properties are %s", name, strings.Join(propertyNames, ", "))
		}
		return func(m *Message) (any, bool) { return field(m.Properties, index), true }, nil
	})
}

// ApplicationProperties returns the filter of an amqp:application-properties-filter.
func ApplicationProperties(value any) (Filter, error) {
	return allOf(value, func(name string) (func(*Message) (any, bool), error) {
		return func(m *Message) (any, bool) { return m.applicationProperty(name) }, nil
	})
}

// fieldsMax limits the fields of a property filter, as in RabbitMQ.
const fieldsMax = 16

func allOf(value any, lookUp func(name string) (func(*Message) (any, bool), error)) (Filter, error) {
	pairs, _ := value.(amqp10.Map)
	if len(pairs) == 0 || len(pairs) > fieldsMax {
		return nil, fmt.Errorf("its value must be a map of 1 to %d fields", fieldsMax)
	}
	var all []Filter
	for _, p := range pairs {
		name, isText := amqp10.Text(p.Key)
		if !isText {
			return nil, errors.New("its keys must be names")
		}
		get, err := lookUp(name)
		if err != nil {
			return nil, err
		}
		matches, err := reference(p.Value)
		if err != nil {
			return nil, fmt.Errorf("field %.64q: %w", name, err)
		}
		all = append(all, func(m *Message) bool {
			v, ok := get(m)
			return ok && matches(v)
		})
	}
	return All(all), nil
}

// All returns a filter that matches a message only if all the filters match it.
func All(filters []Filter) Filter {
	return func(m *Message) bool { return !slices.ContainsFunc(filters, func(f Filter) bool { return !f(m) }) }
}

// reference returns a function that matches a message's field against the value given in a property
// filter. A null in the filter matches any value.
func reference(value any) (func(any) bool, error) {
	affix := func(has func(string, string) bool, part string) func(any) bool {
		return func(v any) bool {
			s, ok := v.(string)
			return ok && has(s, part)
		}
	}
	want := plain(value)
	switch text, _ := value.(string); {
	case value == nil:
		return func(any) bool { return true }, nil
	case want == nil:
		return nil, errors.New("its value must be of a simple type")
	case strings.HasPrefix(text, "&p:"):
		return affix(strings.HasPrefix, text[3:]), nil
	case strings.HasPrefix(text, "&s:"):
		return affix(strings.HasSuffix, text[3:]), nil
	case strings.HasPrefix(text, "&&"):
		want = text[1:]
	case strings.HasPrefix(text, "&"):
		return nil, errors.New("a value may begin with &p: for a prefix, &s: for a suffix or && for &, but not with another &")
	}
	return func(v any) bool { return equal(v, want) }, nil
}
