package golden

import "testing"

func TestARemovedOrReorderedLineIsFound(t *testing.T) {
	for _, c := range []struct {
		before, now, gone string
	}{
		{"", "a 1\n", ""},
		{"a 1\nb 1\n", "a 1\nb 1\n", ""},
		{"a 1\nb 1\n", "a 1\na 2\nb 1\nc 1\n", ""},
		{"a 1\nb 1\n", "a 2\nb 1\n", "a 1\n"},
		{"a 1\nb 1\n", "b 1\na 1\n", "b 1\n"},
		{"a 1\na 1\n", "a 1\n", "a 1\n"},
	} {
		if line, gone := Missing(c.before, c.now); line != c.gone || gone != (c.gone != "") {
			t.Errorf("of %q in %q: %q is missing, want %q", c.before, c.now, line, c.gone)
		}
	}
}

func TestZerosAtTheEndAreCounted(t *testing.T) {
	for want, b := range map[string][]byte{"010000": {1, 0, 0}, "01 and 20 zeros": append([]byte{1}, make([]byte, 20)...)} {
		if got := Hex(b); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
