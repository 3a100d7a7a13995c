package jsontext

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/understudy-mq/understudy/internal/textfile"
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
		"commas":          `{"a":[1,{"ä":"b // # ,]",},],"c":null,}`,
		"comments":        "// first\n{\"a\":/* x\n */[1,# y\n{\"ä\":\"b // # ,]\"}], // z\n\"c\":null}/**/",
		"odd comments":    "# \"[\xe4\n/*/ \" # */" + want + "// last",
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

func TestAnErrorNamesTheLineAndTheCauseButNoneOfTheInput(t *testing.T) {
	const invalid = `invalid value: put a string in double quotes ("), on one line, and write a backslash as \\`
	const deep = "line 1: lists and objects are nested more than 200 deep"
	for text, want := range map[string]string{
		"":                       "line 1, column 1: parsing value: unexpected EOF",
		"{\n \"a\": 1,,\n}":      "line 2, column 9: invalid character at start of value",
		`{"password": hush}`:     "line 1, column 14: " + invalid,
		`{"password": "hu\sh"}`:  "line 1, column 14: " + invalid,
		"[\"hu\nsh\"]":           "line 1, column 2: " + invalid,
		`{"src-uri": ['hush']}`:  "line 1, column 14: invalid character at start of value",
		`{"password": "a"hush"}`: "line 1, column 17: invalid character after object value (expecting ',' or '}')",
		`["a"\hush"]`:            "line 1, column 5: invalid character after array value (expecting ',' or ']')",
		"{\n\"a\": [1":           "line 2, column 8: parsing array after value: unexpected EOF",
		"{\u00a0}":               "line 1, column 2: invalid character at start of value",
		"{}\n{}":                 "line 2, column 1: invalid character after top-level value",
		"/* a":                   "line 1, column 1: parsing comment: unexpected EOF",
		"[\n\"Auftr\xe4ge\"]":    "line 2: invalid UTF-8: save the file as UTF-8",
		wide("[1]"):              textfile.ErrEncoding.Error(),

		strings.Repeat("[", depthMax+1):       deep,
		strings.Repeat("[/*]*/", depthMax+1):  deep,
		strings.Repeat(`["\"]",`, depthMax+1): deep,
	} {
		if _, err := Read([]byte(text)); err == nil || err.Error() != want {
			t.Errorf("%.40q: %v, want %s", text, err, want)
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
	})
}
