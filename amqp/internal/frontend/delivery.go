package frontend

import (
	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// contextBytes is an upper bound on the encoded size of a traceparent header.
const contextBytes = 100

// Render091 rewrites the stored record of e as an AMQP 0-9-1 consumer sees it. parts are the pieces
// of the body that precede rec.Body, and the result replaces them. The headers that the broker adds
// are kept within propertiesMax bytes of properties; 0 means no limit.
func Render091(e *session.Event, rec *message.Record, parts [][]byte, traced *endpoint.Traced, propertiesMax int) [][]byte {
	core.RenderWithin(rec, e.Extra, propertiesMax)
	if rec.Form == message.FormSections {
		convert.Body(rec, parts)
		parts = nil
	}
	own := traced.Context(e, rec)
	if own != "" && (propertiesMax == 0 || len(rec.Properties)+contextBytes <= propertiesMax) {
		rec.Properties = message.AddHeader(rec.Properties, endpoint.HeaderTrace, own)
	}
	return parts
}

// InjectContext adds a trace context to a message for an AMQP 1.0 consumer, and returns its annotations. A bare AMQP 1.0
// message must not be changed, so it gets an annotation instead of a header.
func InjectContext(rec *message.Record, annotations []byte, context string) []byte {
	if rec.Form == message.FormAMQP091 {
		rec.Properties = message.AddHeader(rec.Properties, endpoint.HeaderTrace, context)
		return annotations
	}
	said, _ := message.ParseTable(annotations)
	return message.AppendTable(nil, append(said, message.Field{Key: endpoint.HeaderTrace, Value: context}))
}
