package bridge

import (
	"slices"

	values "github.com/understudy-mq/understudy/core/message/amqp10"
)

// Field indexes in the AMQP 1.0 properties and header sections.
const (
	propertyUser    = 1
	propertySubject = 3
	headerTTL       = 2
)

// properties10 maps the AMQP 1.0 properties that a definition may set to their field indexes.
var properties10 = map[string]int{
	"message_id": 0, "user_id": propertyUser, "to": 2, "subject": propertySubject, "reply_to": 4, "correlation_id": 5,
	"content_type": 6, "content_encoding": 7, "group_id": 10, "reply_to_group_id": 12,
}

// sections is an AMQP 1.0 message whose parts can be edited. Whatever is not edited keeps its
// bytes. Delivery annotations are for one hop, and are dropped.
type sections struct {
	header, annotations     []byte // values, nil where the section is missing
	properties, application []byte
	bare                    []byte // the properties and application properties as received; nil after an edit
	body                    []byte // with the footer
}

func parseSections(encoded []byte) (*sections, error) {
	var h values.Head
	if err := values.ParseHead(encoded, &h); err != nil {
		return nil, err
	}
	return &sections{h.Header, h.MessageAnnotations, h.Properties, h.ApplicationProperties, encoded[h.Bare:h.Body], encoded[h.Body:]}, nil
}

// encode returns the message in two parts, of which the second is not copied.
func (s *sections) encode() (head, body []byte) {
	add := func(section values.Section, value []byte) {
		if value != nil {
			head = append(values.AppendUlong(append(head, 0), uint64(section)), value...)
		}
	}
	add(values.SectionHeader, s.header)
	add(values.SectionMessageAnnotations, s.annotations)
	if s.bare != nil {
		return append(head, s.bare...), s.body
	}
	add(values.SectionProperties, s.properties)
	add(values.SectionApplicationProperties, s.application)
	return head, s.body
}

// The AMQP 1.0 type codes of lists and maps.
const (
	list8, map8   = 0xc0, 0xc1
	list32, map32 = 0xd0, 0xd1
)

// elements splits an encoded list or map that ParseHead has checked.
func elements(compound []byte) (list [][]byte) {
	var rest []byte
	switch {
	case len(compound) >= 3 && (compound[0] == list8 || compound[0] == map8):
		rest = compound[3:]
	case len(compound) >= 9 && (compound[0] == list32 || compound[0] == map32):
		rest = compound[9:]
	}
	for len(rest) > 0 {
		value, behind, err := values.Next(rest)
		if err != nil {
			break
		}
		list, rest = append(list, value), behind
	}
	return list
}

func compound(constructor byte, list [][]byte) []byte {
	dst, at := values.Begin(nil, constructor)
	for _, value := range list {
		dst = append(dst, value...)
	}
	return values.Finish(dst, at, len(list))
}

// withoutKeys returns an encoded map without the pairs that drop selects.
func withoutKeys(encoded []byte, drop func(key string, value []byte) bool) []byte {
	all := elements(encoded)
	kept := make([][]byte, 0, len(all))
	for pair := range slices.Chunk(all, 2) {
		key, _ := values.Parse(pair[0])
		if name, _ := values.Text(key); len(pair) < 2 || !drop(name, pair[1]) {
			kept = append(kept, pair...)
		}
	}
	if len(kept) == len(all) {
		return encoded
	}
	return compound(map32, kept)
}

// withPairs returns an encoded map in which pairs replace those of the same keys.
func withPairs(encoded []byte, pairs values.Map, key func(string) any) []byte {
	list := elements(withoutKeys(encoded, func(name string, _ []byte) bool {
		_, has := pairs.Get(name)
		return has
	}))
	for _, p := range pairs {
		name, _ := values.Text(p.Key)
		list = append(list, values.Append(nil, key(name)), values.Append(nil, p.Value))
	}
	return compound(map32, list)
}

func withElement(encoded []byte, at int, value any) []byte {
	list := elements(encoded)
	for len(list) <= at {
		list = append(list, values.AppendNull(nil))
	}
	list[at] = values.Append(nil, value)
	return compound(list32, list)
}

func (s *sections) annotate(pairs values.Map) {
	if len(pairs) > 0 {
		s.annotations = withPairs(s.annotations, pairs, func(name string) any { return values.Symbol(name) })
	}
}

func (s *sections) setApplicationProperties(pairs values.Map) {
	if len(pairs) > 0 {
		s.application = withPairs(s.application, pairs, func(name string) any { return name })
		s.bare = nil
	}
}

func (s *sections) property(at int) (value any) {
	if list := elements(s.properties); at < len(list) {
		value, _ = values.Parse(list[at])
	}
	return value
}

// setProperty sets a property to a text, in the type that the property has.
func (s *sections) setProperty(at int, text string) {
	var value any = text
	switch at {
	case propertyUser:
		value = values.Binary(text)
	case properties10["content_type"], properties10["content_encoding"]:
		value = values.Symbol(text)
	}
	s.properties = withElement(s.properties, at, value)
	s.bare = nil
}

// keepUser removes the message's user-id property unless it equals user.
func (s *sections) keepUser(user string) {
	if id, has := s.property(propertyUser).(values.Binary); has && string(id) != user {
		s.properties = withElement(s.properties, propertyUser, nil)
		s.bare = nil
	}
}
