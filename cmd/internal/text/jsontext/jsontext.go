package jsontext

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/internal/textfile"
)

// depthMax limits the nesting of lists and objects.
const depthMax = 200

// Fault is a syntax error with its position. Lines and columns count from 1, columns in characters.
type Fault struct {
	Line, Column int
	Text         string
}

func (f *Fault) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", f.Line, f.Column, f.Text)
}

// Line returns the line number of a byte offset.
func Line(text []byte, at int) int { return bytes.Count(text[:at], []byte("\n")) + 1 }

// Read converts a file's lenient JSON to standard JSON. An error is a Fault.
func Read(text []byte) ([]byte, error) {
	s := scanner{text: textfile.Decode(text)}
	s.space()
	s.value(0)
	s.space()
	if s.fault == nil && s.at < len(s.text) {
		s.fail(s.at, "unexpected %s after the end of the JSON value", s.here())
	}
	if s.fault != nil {
		return nil, s.fault
	}
	return s.text, nil
}

// secretName matches the names of JSON fields whose values are secret, so that a syntax error must
// not quote them.
var secretName = regexp.MustCompile(`(?i)password|secret|token|uri"`)

// scanner validates a text, and overwrites comments and other extensions of JSON with spaces.
type scanner struct {
	name  []byte // the name of the last object member, with its quotes
	text  []byte
	at    int
	fault *Fault
}

// fail records the first syntax error, and ends the scan.
func (s *scanner) fail(at int, format string, args ...any) {
	if s.fault != nil {
		return
	}
	before := s.text[:min(at, len(s.text))]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	s.fault = &Fault{Line(s.text, len(before)), utf8.RuneCount(line) + 1, fmt.Sprintf(format, args...)}
	s.at = len(s.text)
}

// here describes the text at the current position, for an error message.
func (s *scanner) here() string {
	if s.at >= len(s.text) {
		return "the end of the file"
	}
	if r, n := utf8.DecodeRune(s.text[s.at:]); r == utf8.RuneError && n == 1 {
		return notUTF8(s.text[s.at])
	}
	if secretName.Match(s.name) && s.next() != '"' {
		return "unquoted text"
	}
	word := string(bytes.TrimFunc(s.text[s.at:min(len(s.text), s.at+40)], func(r rune) bool { return r == utf8.RuneError }))
	if end := strings.IndexFunc(word, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }); end >= 0 {
		word = word[:max(end, len(string([]rune(word)[:1])))]
	}
	return "'" + word + "'"
}

func notUTF8(b byte) string {
	return fmt.Sprintf("invalid UTF-8 (byte %02X): save the file as UTF-8", b)
}

// blank overwrites the text from an offset to the current position with spaces, but keeps newlines.
func (s *scanner) blank(from int) {
	for i := from; i < s.at; i++ {
		if s.text[i] != '\n' {
			s.text[i] = ' '
		}
	}
}

// space skips white space and comments.
func (s *scanner) space() {
	for s.at < len(s.text) {
		from, rest := s.at, s.text[s.at:]
		r, n := utf8.DecodeRune(rest)
		switch {
		case r == ' ' || r == '\t' || r == '\n' || r == '\r':
			s.at++
			continue
		case unicode.IsSpace(r) || unicode.Is(unicode.Cf, r): // no-break spaces, byte order marks and other invisible characters
			s.at += n
		case bytes.HasPrefix(rest, []byte("//")), r == '#':
			if n = bytes.IndexByte(rest, '\n'); n < 0 {
				n = len(rest)
			}
			s.at += n
		case bytes.HasPrefix(rest, []byte("/*")):
			end := bytes.Index(rest, []byte("*/"))
			if end < 0 {
				s.fail(from, "unterminated comment")
				return
			}
			s.at += end + 2
		default:
			return
		}
		s.blank(from)
	}
}

func (s *scanner) value(depth int) {
	switch c := s.next(); {
	case depth > depthMax:
		s.fail(s.at, "lists and objects are nested more than %d deep", depthMax)
	case c == '{':
		s.entries(depth, '}', func() { s.member(depth) })
	case c == '[':
		s.entries(depth, ']', func() { s.value(depth + 1) })
	case c == '"':
		s.string()
	default:
		s.word()
	}
}

// next returns the byte at the current position, or 0 at the end.
func (s *scanner) next() byte {
	if s.at < len(s.text) {
		return s.text[s.at]
	}
	return 0
}

// entries scans a list or an object.
func (s *scanner) entries(depth int, end byte, entry func()) {
	from := s.at
	s.at++
	for comma := -1; s.fault == nil; {
		s.space()
		switch c := s.next(); {
		case c == end:
			if comma >= 0 {
				s.text[comma] = ' ' // remove the trailing comma
			}
			s.at++
			return
		case c == 0 && s.at >= len(s.text):
			s.fail(s.at, "the file ends, and the %c of line %d is not closed", s.text[from], Line(s.text, from))
		case c == ',':
			s.fail(s.at, "extra comma")
		case c == ']' || c == '}':
			s.fail(s.at, "found %c, but the %c of line %d is not closed", c, s.text[from], Line(s.text, from))
		}
		entry()
		s.space()
		if s.fault != nil {
			return
		}
		if comma = -1; s.next() == ',' {
			comma = s.at
			s.at++
		} else if c := s.next(); c != end && c != ']' && c != '}' && s.at < len(s.text) {
			s.fail(s.at, "a comma is missing before %s", s.here())
		}
	}
}

func (s *scanner) member(depth int) {
	if s.next() != '"' {
		s.fail(s.at, "found %s, expected a name in double quotes (\")", s.here())
		return
	}
	from := s.at
	s.string()
	s.name = s.text[from:s.at]
	s.space()
	if s.next() != ':' {
		s.fail(s.at, "found %s, expected a colon", s.here())
		return
	}
	s.at++
	s.space()
	s.value(depth + 1)
}

func (s *scanner) string() {
	from := s.at
	for s.at++; s.fault == nil; {
		c := s.next()
		r, n := utf8.DecodeRune(s.text[min(s.at, len(s.text)):])
		switch {
		case s.at >= len(s.text) || c == '\n' || c == '\r':
			s.fail(from, "a string has no closing quote")
		case c == '"':
			s.at++
			return
		case c == '\\':
			s.escape()
		case c < ' ':
			s.fail(s.at, "a control character (%02X) in a string", c)
		case r == utf8.RuneError && n == 1:
			s.fail(s.at, "%s", notUTF8(c))
		default:
			s.at += n
		}
	}
}

func (s *scanner) escape() {
	n := 2
	if s.at+1 < len(s.text) && s.text[s.at+1] == 'u' {
		n = 6
	}
	sequence := s.text[s.at:min(len(s.text), s.at+n)]
	if !json.Valid(slices.Concat([]byte{'"'}, sequence, []byte{'"'})) {
		s.fail(s.at, "%s is not an escape sequence: write a backslash as \\\\",
			strings.ToValidUTF8(string(sequence[:min(2, len(sequence))]), "?"))
		return
	}
	s.at += n
}

// word scans a number, true, false or null.
func (s *scanner) word() {
	from := s.at
	for s.at < len(s.text) && (s.text[s.at] >= 0x80 || strings.IndexByte(" \t\r\n,:{}[]\"", s.text[s.at]) < 0) {
		s.at++
	}
	word := s.text[from:s.at]
	if json.Valid(word) {
		return
	}
	s.at = from
	switch {
	case len(word) == 0:
		s.fail(from, "found %s, expected a value", s.here())
	case secretName.Match(s.name):
		s.fail(from, "put this value in double quotes (\")")
	case !utf8.Valid(word):
		s.fail(from, "%s", s.here())
	case bytes.HasPrefix(word, []byte("```")):
		s.fail(from, "``` is not JSON: remove the lines that begin with it")
	case (word[0] >= '0' && word[0] <= '9') || word[0] == '-' || word[0] == '+' || word[0] == '.':
		s.fail(from, "%.40s is not a number: put a string in double quotes (\")", word)
	default:
		s.fail(from, "%.40s is not a JSON value: put a string in double quotes (\"), or write true, false or null", word)
	}
}
