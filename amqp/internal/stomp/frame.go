package stomp

import (
	"fmt"
	"strconv"
	"strings"
)

// The versions of the protocol. They compare in the order of their release.
const (
	version10 = "1.0"
	version11 = "1.1"
	version12 = "1.2"
	versions  = version10 + "," + version11 + "," + version12
)

type header struct{ name, value string }

// frame is a STOMP frame. The strings of a parsed frame share one allocation, so a value that
// outlives the frame must be cloned.
type frame struct {
	command string
	headers []header // no name occurs twice
	literal []header // the values that unescaping has changed, as they were sent; only before the login
	body    []byte
	size    int    // bytes of a parsed frame
	invalid *fault // the first header that a typed accessor could not read
}

func (f *frame) lookup(name string) (value string, ok bool) {
	for _, h := range f.headers {
		if h.name == name {
			return h.value, true
		}
	}
	return "", false
}

func (f *frame) has(name string) bool {
	_, ok := f.lookup(name)
	return ok
}

// text returns the value of a header, or absent.
func (f *frame) text(name, absent string) string {
	if value, ok := f.lookup(name); ok {
		return value
	}
	return absent
}

// flag returns the value of a boolean header, or absent. It sets f.invalid for any other value.
func (f *frame) flag(name string, absent bool) bool {
	switch value, ok := f.lookup(name); {
	case !ok:
	case strings.EqualFold(value, "true"):
		return true
	case strings.EqualFold(value, "false"):
		return false
	default:
		f.reject(name, "true or false")
	}
	return absent
}

// number returns the value of an integer header. It sets f.invalid unless that is in the range.
func (f *frame) number(name string, lowest, highest int64) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(f.text(name, "")), 10, 64)
	if err != nil || n < lowest || n > highest {
		f.reject(name, fmt.Sprintf("a whole number from %d to %d", lowest, highest))
	}
	return n
}

// bound sets f.invalid if the value of a header is longer than limit.
func (f *frame) bound(name string, limit int) {
	if len(f.text(name, "")) > limit {
		f.reject(name, fmt.Sprintf("at most %d bytes long", limit))
	}
}

func (f *frame) reject(name, valid string) {
	if f.invalid == nil {
		f.invalid = skipped(titleInvalidHeader, "the header '%s' is %.64q, but must be %s", name, f.text(name, ""), valid)
	}
}

func (f *frame) connects() bool { return f.command == "CONNECT" || f.command == "STOMP" }

func (f *frame) add(name, value string) { f.headers = append(f.headers, header{name, value}) }

// appendHead encodes the command and the headers of a frame. It omits headers that contain NUL,
// which has no escape sequence and would end the frame for many clients.
func appendHead(b []byte, f *frame, version string) []byte {
	names, values := "\\:\n\r", "\\:\n\r"
	switch {
	case version == version10 || f.command == "CONNECTED": // no escapes are defined, but a header must remain one line
		names, values = ":\n\r", "\n\r"
	case version == version11: // CR is an ordinary byte
		names, values = "\\:\n", "\\:\n"
	}
	b = append(b, f.command...)
	for _, h := range f.headers {
		if h.name != "" && !strings.Contains(h.name, "\x00") && !strings.Contains(h.value, "\x00") {
			b = appendEscaped(append(b, '\n'), h.name, names)
			b = appendEscaped(append(b, ':'), h.value, values)
		}
	}
	return append(b, "\n\n"...)
}

// A backslash before a byte of escapeLetters stands for the same position of escapedBytes.
const (
	escapedBytes  = "\\:\n\r"
	escapeLetters = `\cnr`
)

func appendEscaped(b []byte, text, special string) []byte {
	for {
		at := strings.IndexAny(text, special)
		if at < 0 {
			return append(b, text...)
		}
		b = append(b, text[:at]...)
		b = append(b, '\\', escapeLetters[strings.IndexByte(escapedBytes, text[at])])
		text = text[at+1:]
	}
}

// unescape resolves escape sequences. If one is undefined, it returns text unchanged and false.
func unescape(text string) (string, bool) {
	if !strings.Contains(text, `\`) {
		return text, true
	}
	b := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' {
			b = append(b, text[i])
			continue
		}
		i++
		if i == len(text) || strings.IndexByte(escapeLetters, text[i]) < 0 {
			return text, false
		}
		b = append(b, escapedBytes[strings.IndexByte(escapeLetters, text[i])])
	}
	return string(b), true
}
