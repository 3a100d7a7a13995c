package convert

import (
	"bytes"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Body makes of a record in FormSections what a client of AMQP 0-9-1 is to see: sections of data
// are joined, and lose their type; others stay encoded, as the message's type says. parts are the
// pieces of the body ahead of r.Body.
func Body(r *message.Record, parts [][]byte) {
	var h amqp10.Head
	if amqp10.ParseSections(r.Sections, &h) != nil {
		return // the endpoint that took it in has checked it
	}
	whole := bytes.Join(append(append([][]byte{r.Sections[h.Body:]}, parts...), r.Body), nil)
	r.Body = whole
	r.BodySize = uint64(len(whole))
	data, ok := amqp10.Data(whole)
	if !ok {
		return
	}
	r.Body = data
	r.BodySize = uint64(len(data))
	if p, err := message.ParseProperties(r.Properties); err == nil && p.Type == TypeSections {
		p.Set &^= message.PropType
		annotations, _ := parseMap("", h.MessageAnnotations)
		kind, _ := annotations.Get(keyType) // the message's own, instead of which it said that its body is encoded
		putType(&p, kind)
		r.Properties = message.AppendProperties(nil, &p)
	}
}
