package management

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"
)

// Each line of the file has a key that RabbitMQ 4.2.5 computed, and the field table in hexadecimal.
// The tables have every type of value, the boundaries of integers and blocks, and random nesting.
func TestPropertiesKeysAreThoseOfRabbitMQ(t *testing.T) {
	text, err := os.ReadFile("testdata/properties-keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		want, encoded, _ := strings.Cut(strings.TrimSpace(line), " ")
		table, err := hex.DecodeString(encoded)
		if got := propertiesKeyOf("", table); err != nil || got != want {
			t.Errorf("%s has the key %s, want %s (%v)", encoded, got, want, err)
		}
	}
}
