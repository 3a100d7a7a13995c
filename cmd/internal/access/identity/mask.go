package identity

import (
	"bytes"
	"encoding/json"
	"strings"
)

// masked is the text that replaces a secret in a listing.
const masked = "[redacted]"

// Masked returns a global parameter's value without its symmetric keys and client secrets.
func Masked(name string, value json.RawMessage) json.RawMessage {
	if name != OAuthName {
		return value
	}
	var tree any
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	if d.Decode(&tree) != nil || !mask(tree) {
		return value
	}
	text, _ := json.Marshal(tree) // the tree was decoded from JSON, so it encodes
	return text
}

// mask replaces the secrets in a JSON value, and reports whether there were any. Keys are compared
// without case, as encoding/json does.
func mask(value any) (found bool) {
	items, _ := value.([]any)
	for _, item := range items {
		found = mask(item) || found
	}
	object, _ := value.(map[string]any)
	symmetric := false
	for key, v := range object {
		symmetric = symmetric || (strings.EqualFold(key, "kty") && (v == "oct" || v == "MAC"))
	}
	for key, v := range object {
		is := func(name string) bool { return strings.EqualFold(key, name) }
		if is("client_secret") || (symmetric && (is("k") || is("value"))) {
			object[key] = masked
			found = true
		} else if mask(v) {
			found = true
		}
	}
	return found
}
