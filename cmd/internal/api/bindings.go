package api

import (
	"encoding/hex"
	"net/url"
	"regexp"
	"strings"
)

// PropertiesKey returns the name that tells bindings between the same two ends apart: the escaped
// routing key and, after a tilde, the hash of the arguments if there are any.
func PropertiesKey(routingKey, hash string) string {
	key := strings.ReplaceAll(url.QueryEscape(routingKey), "~", "%7E")
	if hash != "" || key == "" {
		return key + "~" + hash
	}
	return key
}

var escape = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)

// ListedPropertiesKey returns a properties key from a path as listings spell it. Some tools escape
// the key once more for the path and some do not, so both spellings name the same binding.
func ListedPropertiesKey(key string) string {
	key, hash, _ := strings.Cut(key, "~")
	key = escape.ReplaceAllStringFunc(strings.ReplaceAll(key, "+", " "), func(s string) string {
		b, _ := hex.DecodeString(s[1:]) // the pattern has matched
		return string(b)
	})
	return PropertiesKey(key, hash)
}
