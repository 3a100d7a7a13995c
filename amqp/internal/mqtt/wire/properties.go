package wire

import (
	"encoding/binary"
	"math"
)

// PropertyID identifies a property of MQTT 5.0.
type PropertyID byte

// The properties that a client may send, or that the broker sends.
const (
	PayloadFormat     PropertyID = 1
	MessageExpiry     PropertyID = 2
	ContentType       PropertyID = 3
	ResponseTopic     PropertyID = 8
	CorrelationData   PropertyID = 9
	SubscriptionID    PropertyID = 11
	SessionExpiry     PropertyID = 17
	AssignedClientID  PropertyID = 18
	AuthMethod        PropertyID = 21
	AuthData          PropertyID = 22
	RequestProblems   PropertyID = 23
	WillDelay         PropertyID = 24
	RequestResponse   PropertyID = 25
	ServerReference   PropertyID = 28
	ReasonString      PropertyID = 31
	ReceiveMaximum    PropertyID = 33
	AliasMaximum      PropertyID = 34
	Alias             PropertyID = 35
	UserProperty      PropertyID = 38
	MaximumPacketSize PropertyID = 39
)

// PropertySet is a set of properties, with the bit 1<<id for each.
type PropertySet uint64

// Has reports whether the set has a property.
func (s PropertySet) Has(id PropertyID) bool { return s>>id&1 != 0 }

// The properties that a client may send in each place.
const (
	OfUnsubscribe PropertySet = 1 << UserProperty
	OfSubscribe   PropertySet = 1<<UserProperty | 1<<SubscriptionID
	OfAck         PropertySet = 1<<UserProperty | 1<<ReasonString
	OfDisconnect  PropertySet = OfAck | 1<<SessionExpiry | 1<<ServerReference
	// OfMessage has the properties that reach subscribers.
	OfMessage PropertySet = 1<<UserProperty | 1<<PayloadFormat | 1<<MessageExpiry | 1<<ContentType | 1<<ResponseTopic | 1<<CorrelationData
	ofConnect PropertySet = 1<<UserProperty | 1<<SessionExpiry | 1<<AuthMethod | 1<<AuthData | 1<<RequestProblems |
		1<<RequestResponse | 1<<ReceiveMaximum | 1<<AliasMaximum | 1<<MaximumPacketSize
)

// Limits on the properties of one packet.
const (
	propertiesBytesMax = 120 << 10
	propertyCountMax   = 1024
)

// width returns the size of a fixed-size integer property, and 0 for any other property.
func (id PropertyID) width() int {
	switch id {
	case PayloadFormat, RequestProblems, RequestResponse:
		return 1
	case ReceiveMaximum, AliasMaximum, Alias:
		return 2
	case MessageExpiry, SessionExpiry, WillDelay, MaximumPacketSize:
		return 4
	}
	return 0
}

// Property is a decoded property.
type Property struct {
	ID     PropertyID
	Number uint32
	Name   []byte // of a user property
	Value  []byte // a string or binary data
}

// Properties is a valid list of encoded properties, without its length.
type Properties []byte

func (r *Reader) property() Property {
	p := Property{ID: PropertyID(r.Byte())}
	switch {
	case p.ID.width() > 0:
		p.Number = uint32(r.Uint(p.ID.width()))
	case p.ID == SubscriptionID:
		p.Number = uint32(r.varint())
	case p.ID == UserProperty:
		p.Name = r.Bytes()
		p.Value = r.Bytes()
	default:
		p.Value = r.Bytes()
	}
	return p
}

// Valid reports whether the standard allows the property's value.
func (p *Property) Valid() bool {
	switch p.ID {
	case PayloadFormat, RequestProblems, RequestResponse:
		return p.Number <= 1
	case SubscriptionID, ReceiveMaximum, MaximumPacketSize:
		return p.Number > 0
	case CorrelationData, AuthData:
		return len(p.Value) <= math.MaxUint16
	case ResponseTopic:
		return IsText(p.Value) && IsTopic(p.Value)
	}
	return IsText(p.Name) && IsText(p.Value)
}

// Properties decodes and checks a list of properties. Before MQTT 5.0 it reads nothing.
func (r *Reader) Properties(allowed PropertySet) Properties {
	if r.Version < V5 {
		return nil
	}
	all := r.take(int(r.varint()))
	list, seen := Reader{Rest: all}, PropertySet(0)
	for n := 1; len(list.Rest) > 0; n++ {
		p := list.property()
		switch {
		case n > propertyCountMax || len(all) > propertiesBytesMax:
			list.Fail(TooLarge, "a packet may have %d properties with %d KiB in all: move data to the payload",
				propertyCountMax, propertiesBytesMax>>10)
		case !allowed.Has(p.ID):
			list.Fail(Malformed, "property %d is not allowed in this packet", p.ID)
		case seen.Has(p.ID) && p.ID != UserProperty:
			list.Fail(ProtocolError, "property %d is repeated", p.ID)
		case !p.Valid():
			list.Fail(ProtocolError, "property %d has an invalid value", p.ID)
		}
		seen |= 1 << p.ID
	}
	if list.Err != nil {
		r.Fail(list.Err.Reason, "%s", list.Err.Text)
		return nil
	}
	return all
}

// All yields the properties in order.
func (l Properties) All(yield func(Property) bool) {
	r := Reader{Rest: l}
	for len(r.Rest) > 0 {
		if !yield(r.property()) {
			return
		}
	}
}

// Get returns the first property with an id.
func (l Properties) Get(id PropertyID) (Property, bool) {
	for p := range l.All {
		if p.ID == id {
			return p, true
		}
	}
	return Property{}, false
}

// Number returns the value of an integer property, or absent.
func (l Properties) Number(id PropertyID, absent uint32) uint32 {
	if p, ok := l.Get(id); ok {
		return p.Number
	}
	return absent
}

// With appends a property, unless its value is invalid.
func (l Properties) With(p Property) Properties {
	if !p.Valid() {
		return l
	}
	l = append(l, byte(p.ID))
	switch {
	case p.ID.width() > 0:
		for i := p.ID.width() - 1; i >= 0; i-- {
			l = append(l, byte(p.Number>>(8*i)))
		}
		return l
	case p.ID == SubscriptionID:
		return binary.AppendUvarint(l, uint64(p.Number))
	case p.ID == UserProperty:
		l = AppendBytes(l, p.Name)
	}
	return AppendBytes(l, p.Value)
}

// WithNumber is With for an integer property.
func (l Properties) WithNumber(id PropertyID, n uint32) Properties {
	return l.With(Property{ID: id, Number: n})
}

// WithText is With for a string or binary data.
func (l Properties) WithText(id PropertyID, text string) Properties {
	return l.With(Property{ID: id, Value: []byte(text)})
}

// WithUser is With for a user property.
func (l Properties) WithUser(name, value string) Properties {
	return l.With(Property{ID: UserProperty, Name: []byte(name), Value: []byte(value)})
}

// Fitting returns a copy of the list without those properties whose addition makes fits false.
func (l Properties) Fitting(fits func(Properties) bool) (kept Properties) {
	for p := range l.All {
		if longer := kept.With(p); fits(longer) {
			kept = longer
		}
	}
	return kept
}

// Size returns the number of bytes that Append adds.
func (l Properties) Size(v Version) int {
	if v < V5 {
		return 0
	}
	return VarintSize(len(l)) + len(l)
}

// Append appends the list with its length. Before MQTT 5.0 it appends nothing.
func (l Properties) Append(dst []byte, v Version) []byte {
	if v < V5 {
		return dst
	}
	return append(binary.AppendUvarint(dst, uint64(len(l))), l...)
}
