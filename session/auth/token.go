package auth

import (
	"bytes"
	"encoding/base64"
	"strings"
)

// IsToken reports whether a text has the form of a signed or encrypted JWT: at least three parts,
// of which the first encodes a JSON object.
func IsToken(text string) bool {
	const probeBytes = 16 // base64 characters to decode; a multiple of 4
	header, rest, _ := strings.Cut(text, ".")
	if len(header) < probeBytes || !strings.Contains(rest, ".") {
		return false
	}
	start, err := base64.RawURLEncoding.DecodeString(header[:probeBytes])
	return err == nil && bytes.HasPrefix(bytes.TrimLeft(start, " \t\r\n"), []byte("{"))
}

// Loggable returns a user name as a client gave it, or a placeholder if that name is a token.
func Loggable(user string) string {
	if IsToken(strings.TrimSpace(strings.TrimPrefix(user, "Bearer "))) {
		return "(a token)"
	}
	return user
}
