package manual

import "testing"

func TestOutputIsComparedExceptForItsPlaceholders(t *testing.T) {
	for _, c := range []struct {
		shown, output string
		want          bool
	}{
		{"a  b\n", "a b\n\n", true},
		{"a b\n", "a c\n", false},
		{"a\n", "a\nb\n", false},
		{"", "a\n", false},
		{"lag <n> s.\n", "lag 0.25 s.\n", true},
		{"lag <n> s\n", "lag not known s\n", false},
		{"a\n...\nd\n", "a\nb\nc\nd\n", true},
		{"a\n...\nd\n", "a\nb\n", false},
		{"a ...\nd\n", "a b c\nd\n", true},
		{"a ...\n", "a b\nc\n", false},
	} {
		if got := matches(c.shown, c.output); got != c.want {
			t.Errorf("%q matches %q: %v, want %v", c.shown, c.output, got, c.want)
		}
	}
}

func TestRewritingKeepsPlaceholdersAndTheRestOfThePage(t *testing.T) {
	p := parsePage("", "1. Run.\n\n   ```sh\n   x\n   ```\n   ```text\n   leader <node>\n   old\n   ```\nDone.\n")
	shown := p.blocks[0].output
	shown.text = rewritten(shown.text, "leader 2\nat 2027-03-01T11:59:59Z, 12 ms\n")
	want := "1. Run.\n\n   ```sh\n   x\n   ```\n   ```text\n   leader <node>\n   at <time>, <n> ms\n   ```\nDone.\n"
	if got := p.render(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := rewritten("old\n...\n", "new\nmore\nmore\n"); got != "new\n...\n" {
		t.Errorf("an abridged output became %q", got)
	}
}
