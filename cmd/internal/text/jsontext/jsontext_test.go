package jsontext

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"unicode/utf16"
)

// wide is a text in UTF-16, little endian.
func wide(text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = append(b, byte(unit), byte(unit>>8))
	}
	return string(b)
}

func turned(text string) string {
	b := []byte(text)
	for pair := range slices.Chunk(b, 2) {
		slices.Reverse(pair)
	}
	return string(b)
}

func TestCommentsTrailingCommasAndOtherEncodingsAreRead(t *testing.T) {
	const want = `{"a":[1,{"ä":"b // # ,]"}],"c":null}`
	for name, text := range map[string]string{
		"plain":           want,
		"byte-order mark": "\ufeff" + want,
		"UTF-16":          wide("\ufeff" + want),
		"big endian":      turned(wide("\ufeff" + want)),
		"without a mark":  wide(want),
		"commas":          `{"a":[1,{"ä":"b // # ,]",},],"c":null,}`,
		"comments":        "// first\n{\"a\":/* x\n */[1,# y\n{\"ä\":\"b // # ,]\"}], // z\n\"c\":null}/**/",
		"spaces":          "{\u00a0\"a\": [1,\u200b{\"ä\"\u2003:\"b // # ,]\"}],\r\n\t\"c\":null}\u2028",
	} {
		b, err := Read([]byte(text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		var got any
		if err := json.Unmarshal(b, &got); err != nil {
			t.Errorf("%s: %v in %s", name, err, b)
			continue
		}
		if again, _ := json.Marshal(got); string(again) != want {
			t.Errorf("%s: %s, want %s", name, again, want)
		}
	}
}

func TestAnErrorNamesTheUnexpectedTextAndItsPosition(t *testing.T) {
	for text, want := range map[string]string{
		"":                       "line 1, column 1: found the end of the file, expected a value",
		"{\n \"ä\": 1,,\n}":      "line 2, column 9: extra comma",
		`{"password": hush}`:     `line 1, column 14: put this value in double quotes (")`,
		`{"src-uri": ['hush']}`:  `line 1, column 14: put this value in double quotes (")`,
		`{"password": "a"hush"}`: "line 1, column 17: a comma is missing before unquoted text",
		"[,1]":                   "line 1, column 2: extra comma",
		"{\"a\": 1\n \"b\": 2}":  "line 2, column 2: a comma is missing before '\"'",
		"[1 2]":                  "line 1, column 4: a comma is missing before '2'",
		"{\n\"a\": [1\n}":        "line 3, column 1: found }, but the [ of line 2 is not closed",
		"{\n\"a\": [1":           "line 2, column 8: the file ends, and the [ of line 2 is not closed",
		"{\"a\" 1}":              "line 1, column 6: found '1', expected a colon",
		"{a: 1}":                 "line 1, column 2: found 'a', expected a name in double quotes (\")",
		"{'a': 1}":               "line 1, column 2: found ''', expected a name in double quotes (\")",
		"{“a”: 1}":               "line 1, column 2: found '“', expected a name in double quotes (\")",
		"[\"Auftr\xe4ge\"]":      "line 1, column 8: invalid UTF-8 (byte E4): save the file as UTF-8",
		"[True]":                 "line 1, column 2: True is not a JSON value: put a string in double quotes (\"), or write true, false or null",
		"[007]":                  "line 1, column 2: 007 is not a number: put a string in double quotes (\")",
		"[\"^amq\\.\"]":          "line 1, column 7: \\. is not an escape sequence: write a backslash as \\\\",
		"[\"a\nb\"]":             "line 1, column 2: a string has no closing quote",
		"[\"a\tb\"]":             "line 1, column 4: a control character (09) in a string",
		"```json\n{}\n```":       "line 1, column 1: ``` is not JSON: remove the lines that begin with it",
		"{}\n{}":                 "line 2, column 1: unexpected '{' after the end of the JSON value",
		"/* a":                   "line 1, column 1: unterminated comment",
		"[\n\xff]":               "line 2, column 1: invalid UTF-8 (byte FF): save the file as UTF-8",
	} {
		_, err := Read([]byte(text))
		if f := (*Fault)(nil); !errors.As(err, &f) || f.Error() != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, seed := range []string{`{"a":[1,2,],}`, "[//\n1]", `["\u00e4\`, "\ufeff{}", wide("[1]"), `{"a":{`, "[1e9 ,-]"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		b, err := Read(text)
		if (err == nil) != (b != nil) || (err == nil && !json.Valid(b)) {
			t.Errorf("%q is read as %q, %v", text, b, err)
		}
		if again, failure := Read(b); err == nil && (failure != nil || !bytes.Equal(again, b)) {
			t.Errorf("%q is read as %q, and that as %q, %v", text, b, again, failure)
		}
		if json.Valid(text) && err != nil && !errors.As(err, new(*Fault)) {
			t.Errorf("%q is JSON: %v", text, err)
		}
	})
}
