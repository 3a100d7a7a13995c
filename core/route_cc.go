package core

import (
	"bytes"
	"fmt"
)

// The headers CC and BCC carry additional routing keys (RabbitMQ's sender-selected distribution).
// The stored content keeps both; Render removes BCC from a delivery.
var copyHeaders = [...]string{"CC", "BCC"}

// mayHaveCopies searches the raw properties for the names CC and BCC, so that messages without them
// need no decoding.
func mayHaveCopies(properties []byte) bool {
	return bytes.IndexByte(properties, 'C') >= 0 &&
		(bytes.Contains(properties, []byte("\x02CC")) || bytes.Contains(properties, []byte("\x03BCC")))
}

// routeCopies routes the current publish by its routing key and the keys in its CC and BCC headers.
func (m *Machine) routeCopies(v *vhost) (Code, string) {
	m.steps += len(m.record.Properties) / 8 // the cost of parsing the properties
	keys, code, text := m.allKeys()
	if code == CodeOK {
		m.routes = v.router.RouteAll(m.record.Exchange, keys, m.fieldsFor(v), m.routes[:0])
	}
	return code, text
}

// allKeys are the routing keys of the current publish.
func (m *Machine) allKeys() (keys [][]byte, code Code, text string) {
	table, n := m.recordHeaders(), 0
	keys = [][]byte{m.record.RoutingKey}
	for _, name := range copyHeaders {
		value, ok := table.Get(name)
		if !ok {
			continue
		}
		more, isArray := value.([]any)
		if !isArray {
			return nil, CodePreconditionFailed, fmt.Sprintf("invalid message: header '%s' is a %s, not an array", name, typeName(value))
		}
		n += len(more)
		if code, text := m.checkCopies(n); code != CodeOK {
			return nil, code, text
		}
		for _, key := range more {
			if text, ok := key.(string); ok {
				keys = append(keys, []byte(text))
			}
		}
	}
	return keys, CodeOK, ""
}
