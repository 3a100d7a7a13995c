package safetext

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestEscapedJSONKeepsItsValuesAndHasNoControlCharacter(t *testing.T) {
	var all strings.Builder
	for r := range rune(0x2100) {
		all.WriteString(`\` + string(r))
	}
	encoded, _ := json.Marshal(all.String())
	escaped := Escape(string(encoded))
	var back string
	if err := json.Unmarshal([]byte(escaped), &back); err != nil || back != all.String() {
		t.Errorf("the value changed: %v", err)
	}
	if strings.ContainsAny(escaped, "\x00\x1b\x7f\u0085\u009b\u061c\u200f\u202e\u2066") {
		t.Error("a control character is left")
	}
	if got := Escape("a\x9b\r\n\tü"); got != "a\uFFFD\\u000d\n\tü" {
		t.Errorf("got %q", got)
	}
}

func TestSecretsInURLsAreRedacted(t *testing.T) {
	for text, want := range map[string]string{
		`dial "amqp://me:p@ss@host/v": refused`: `dial "amqp://me:***@host/v": refused`,
		"https://h/?a=1&password=pw&b=2":        "https://h/?a=1&password=***&b=2",
		"https://h/?api_key=k&routing_key=r":    "https://h/?api_key=***&routing_key=r",
		"http://h:15672/api/nodes/understudy@1": "http://h:15672/api/nodes/understudy@1",
	} {
		if got := Redact(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}
