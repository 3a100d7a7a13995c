package events

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
)

const hidden = "***"

var (
	// A URI's password may contain any character, so everything between "://" and the last "@" is
	// hidden.
	userinfo   = regexp.MustCompile(`(?s)://.*@`)
	query      = regexp.MustCompile(`(?s)(://[^?]*\?).*`)
	secretName = regexp.MustCompile(`(?i)passw|passphrase|secret|token|credential|(api|access|private)[_-]?key`)
)

// withoutSecrets returns a copy of a table's value without the credentials and queries of URIs, and
// without the values of fields whose names suggest a secret.
func withoutSecrets(value any) any {
	switch v := value.(type) {
	case string:
		if !strings.Contains(v, "://") {
			return v
		}
		return query.ReplaceAllString(userinfo.ReplaceAllString(v, "://"+hidden+"@"), "${1}"+hidden)
	case []byte:
		return []byte(withoutSecrets(string(v)).(string))
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = withoutSecrets(v[i])
		}
		return list
	case message.Table:
		t := make(message.Table, len(v))
		for i, f := range v {
			if t[i] = (message.Field{Key: f.Key, Value: hidden}); !secretName.MatchString(f.Key) {
				t[i].Value = withoutSecrets(f.Value)
			}
		}
		return t
	}
	return value
}

// erlangFields prints each field as RabbitMQ does: {<<"x-max-length">>,signedint,5}.
func erlangFields(t message.Table) []any {
	list := make([]any, len(t))
	for i, f := range t {
		list[i] = "{" + erlangBinary(f.Key) + "," + erlangValue(f.Value) + "}"
	}
	return list
}

var erlangTypes = map[string]string{
	"bool": "bool", "int8": "byte", "uint8": "unsignedbyte", "int16": "short", "uint16": "unsignedshort", "int32": "signedint",
	"uint32": "unsignedint", "int64": "long", "float32": "float", "float64": "double", "message.Timestamp": "timestamp",
}

// erlangValue prints a value's type, a comma and the value.
func erlangValue(value any) string {
	var items []string
	switch v := value.(type) {
	case nil:
		return "void,undefined"
	case string:
		return "longstr," + erlangBinary(v)
	case []byte:
		return "binary," + erlangBinary(string(v))
	case message.Decimal:
		return fmt.Sprintf("decimal,{%d,%d}", v.Scale, v.Value)
	case []any:
		for _, x := range v {
			items = append(items, "{"+erlangValue(x)+"}")
		}
		return "array,[" + strings.Join(items, ",") + "]"
	case message.Table:
		for _, x := range erlangFields(v) {
			items = append(items, x.(string))
		}
		return "table,[" + strings.Join(items, ",") + "]"
	}
	return fmt.Sprintf("%s,%v", erlangTypes[fmt.Sprintf("%T", value)], value)
}

func erlangBinary(text string) string {
	if text == "" {
		return "<<>>"
	}
	return fmt.Sprintf("<<%q>>", text)
}

// erlangAddress returns the host of an address as an Erlang tuple, and its port. An address that is
// not of IP is returned as it is.
func erlangAddress(address string) (host string, port int64) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return address, 0
	}
	var numbers []string
	b := at.Addr().Unmap().AsSlice()
	for i := range b {
		if len(b) == 4 {
			numbers = append(numbers, fmt.Sprint(b[i]))
		} else if i%2 == 0 {
			numbers = append(numbers, fmt.Sprint(binary.BigEndian.Uint16(b[i:])))
		}
	}
	return "{" + strings.Join(numbers, ",") + "}", int64(at.Port())
}
