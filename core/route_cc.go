package core

import (
	"bytes"
	"fmt"

	"github.com/understudy-mq/understudy/core/message"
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

// routeCopies routes a publish by its routing key and the keys in its CC and BCC headers.
func (m *Machine) routeCopies(v *vhost, p *publication) (Code, string) {
	m.steps += len(p.record.Properties) / 8 // the cost of parsing the properties
	keys, code, text := m.allKeys(p)
	if code == CodeOK {
		p.routes = v.router.RouteAll(p.record.Exchange, keys, p.fieldsFor(v), p.routes[:0])
	}
	return code, text
}

// allKeys returns the routing key of a publish and the keys in its CC and BCC headers, or a refusal.
func (m *View) allKeys(p *publication) (keys [][]byte, code Code, text string) {
	table, n := p.parseHeaders(), 0
	keys = [][]byte{p.record.RoutingKey}
	for _, name := range copyHeaders {
		value, ok := table.Get(name)
		if !ok {
			continue
		}
		more, isArray := value.([]any)
		if !isArray {
			return nil, CodePreconditionFailed,
				fmt.Sprintf("invalid message: header '%s' is a %s, not an array", name, message.TypeName(value))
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
