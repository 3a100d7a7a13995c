package convert

import (
	"bytes"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Body converts the body of a message that was published over AMQP 1.0 (FormSections) for an AMQP
// 0-9-1 client. Data sections are concatenated, and the type property TypeSections is removed.
// Other sections stay encoded and keep that type. parts are the pieces of a large body that precede
// r.Body.
func Body(r *message.Record, parts [][]byte) {
	var h amqp10.Head
	if amqp10.ParseSections(r.Sections, &h) != nil {
		return // cannot happen: the sections were validated at publish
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
		kind, _ := annotations.Get(keyType) // the publisher's own type, which TypeSections had replaced
		putType(&p, kind)
		r.Properties = message.AppendProperties(nil, &p)
	}
}
