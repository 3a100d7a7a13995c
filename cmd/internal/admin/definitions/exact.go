package definitions

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// JSON cannot carry everything that a client can declare. An export therefore adds an api.Exact to
// an entry whose plain fields would import as something else. An import uses an exact value only
// while the plain field still shows it, so an edit of the plain field wins.

// ExactOf returns the extra export data that preserves a declaration or binding byte for byte, or
// nil if RabbitMQ's JSON fields lose nothing.
func ExactOf(cmd entry.Addressed) *api.Exact {
	x := api.Exact{Legacy: session.Validate(cmd) != nil}
	binding := func(b *entry.Binding) {
		x.Source, x.Destination, x.RoutingKey = notUTF8(b.Source), notUTF8(b.Destination), notUTF8(b.Key)
		x.Hashing = hashingNames[b.Hashing.ForCopy()]
		x.Position = b.Position
		if !jsontable.SurvivesExactly(b.Arguments) { // integer widths tell bindings apart
			x.Arguments = b.Arguments
		}
	}
	declaration := func(name string, arguments []byte) {
		if x.Name = notUTF8(name); !jsontable.Survives(arguments) {
			x.Arguments = arguments
		}
	}
	switch c := cmd.(type) {
	case *entry.QueueDeclare:
		declaration(c.Name, c.Arguments)
	case *entry.ExchangeDeclare:
		declaration(c.Name, c.Arguments)
		x.Hashing = hashingNames[c.Hashing.ForCopy()]
	case *entry.QueueBind:
		binding(&c.Binding)
	case *entry.ExchangeBind:
		binding(&c.Binding)
	}
	if reflect.ValueOf(x).IsZero() {
		return nil
	}
	return &x
}

// ExactOfPolicy returns the extra export data that marks a policy as legacy if the current
// validation would refuse it, and otherwise nil.
func ExactOfPolicy(name string, definition []byte) *api.Exact {
	if validatePolicy(&entry.PolicySet{Name: name, Definition: definition}) == nil {
		return nil
	}
	return &api.Exact{Legacy: true, Name: notUTF8(name)}
}

// ExactOfBridge returns the extra export data that names the user whose permissions a bridge has.
// It holds only for the given value of the bridge's parameter.
func ExactOfBridge(owner string, value json.RawMessage) *api.Exact {
	return &api.Exact{Owner: owner, Digest: digestOf(value)}
}

// OwnerOf returns the owner that the file records for a bridge, or importer if the file records
// none or the value was edited since the export.
func OwnerOf(p api.Parameter, importer string) string {
	if x := p.Exact; x != nil && x.Owner != "" && x.Digest == digestOf(p.Value) {
		return x.Owner
	}
	return importer
}

// digestOf hashes a JSON value independently of its layout and the order of its keys.
func digestOf(value json.RawMessage) string {
	var v any
	if json.Unmarshal(value, &v) == nil {
		value, _ = json.Marshal(v) // it came from JSON
	}
	sum := sha256.Sum256(value)
	return hex.EncodeToString(sum[:])
}

// SameJSON reports whether two texts are the same JSON value.
func SameJSON(a, b json.RawMessage) bool { return bytes.Equal(a, b) || digestOf(a) == digestOf(b) }

func notUTF8(s string) []byte {
	if utf8.ValidString(s) {
		return nil
	}
	return []byte(s)
}

func exactIn(x *api.Exact) api.Exact {
	if x == nil {
		return api.Exact{}
	}
	return *x
}

// exactText returns a string's original bytes, exact, if the file's ordinary JSON field, plain,
// still matches them. Otherwise it returns plain.
func exactText(plain string, exact []byte) string {
	if exact != nil && string([]rune(string(exact))) == plain {
		return string(exact)
	}
	return plain
}

// exactTable returns the original AMQP table, exact, if the file's ordinary JSON field, plain,
// still matches it. Otherwise it converts plain to a table.
func exactTable(plain map[string]json.RawMessage, exact []byte) ([]byte, error) {
	if exact != nil && len(plain) > 0 {
		shown, _ := json.Marshal(jsontable.DecodeRaw(exact)) // valid raw JSON always encodes
		if given, _ := json.Marshal(plain); SameJSON(shown, given) {
			return exact, nil
		}
	}
	return jsontable.Encode(plain)
}
