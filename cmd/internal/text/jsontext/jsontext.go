package jsontext

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/tailscale/hujson"

	"github.com/understudy-mq/understudy/internal/textfile"
)

// depthMax limits the nesting of lists and objects.
const depthMax = 200

// Read converts a file's lenient JSON to standard JSON.
func Read(raw []byte) ([]byte, error) {
	if err := textfile.Check(raw); err != nil {
		return nil, err
	}
	text := textfile.Decode(raw)
	if err := prepare(text); err != nil {
		return nil, err
	}
	line := 0
	for content := range bytes.Lines(text) {
		line++
		if !utf8.Valid(content) {
			return nil, fmt.Errorf("line %d: invalid UTF-8: save the file as UTF-8", line)
		}
	}
	if json.Valid(text) { // hujson's tree of a large export would take many times its size
		return text, nil
	}
	text, err := hujson.Standardize(text)
	if err != nil {
		return nil, withoutInput(err)
	}
	return text, nil
}

// prepare does what hujson lacks. It overwrites with spaces the comments that end with their line,
// which may also begin with #. And it limits the nesting, for which hujson uses the stack.
func prepare(text []byte) error {
	for at, depth := 0, 0; at < len(text); at++ {
		switch rest := text[at:]; {
		case rest[0] == '"':
			for at++; at < len(text) && text[at] != '"'; at++ {
				if text[at] == '\\' {
					at++
				}
			}
		case rest[0] == '#', bytes.HasPrefix(rest, []byte("//")):
			for ; at < len(text) && text[at] != '\n'; at++ {
				text[at] = ' '
			}
		case bytes.HasPrefix(rest, []byte("/*")):
			comment, _, _ := bytes.Cut(rest[2:], []byte("*/"))
			at += len(comment) + 3
		case rest[0] == '[', rest[0] == '{':
			depth++
		case rest[0] == ']', rest[0] == '}':
			depth--
		}
		if depth > depthMax {
			return fmt.Errorf("line %d: lists and objects are nested more than %d deep", bytes.Count(text[:at], []byte("\n"))+1, depthMax)
		}
	}
	return nil
}

// quotedCharacter matches where an error of hujson quotes one character of the input.
var quotedCharacter = regexp.MustCompile(`invalid character '(\\.\w*|[^\\])'`)

// withoutInput removes from an error of hujson what it quotes of the input, which may be a secret.
func withoutInput(err error) error {
	text := strings.TrimPrefix(err.Error(), "hujson: ")
	if place, _, found := strings.Cut(text, "invalid literal"); found {
		return errors.New(place + `invalid value: put a string in double quotes ("), on one line, and write a backslash as \\`)
	}
	return errors.New(quotedCharacter.ReplaceAllString(text, "invalid character"))
}
