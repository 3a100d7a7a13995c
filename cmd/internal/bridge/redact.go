package bridge

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
)

// Redacted returns a parameter's value (JSON) with the passwords of its URIs masked.
func Redacted(value []byte) []byte {
	var v any
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return []byte("null")
	}
	text, err := json.Marshal(redacted(v))
	if err != nil {
		return []byte("null")
	}
	return text
}

func redacted(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for key := range v {
			v[key] = redacted(v[key])
		}
	case []any:
		for i := range v {
			v[i] = redacted(v[i])
		}
	case string:
		return withoutPassword(v)
	}
	return v
}

// passwordOption matches the option that carries the password of a private key.
var passwordOption = regexp.MustCompile(`(?i)([?&;]password=)[^&]*`)

func withoutPassword(uri string) string {
	uri = passwordOption.ReplaceAllString(uri, "${1}***")
	scheme, rest, is := strings.Cut(uri, "://")
	at := strings.LastIndexByte(rest, '@')
	if !is || at < 0 {
		return uri
	}
	if name, _, secret := strings.Cut(rest[:at], ":"); secret {
		return scheme + "://" + name + ":***" + rest[at:]
	}
	return uri
}
