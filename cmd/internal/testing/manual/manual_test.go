package manual

import "testing"

func TestAPartIsReplacedAndNothingElse(t *testing.T) {
	const page = "# A\n\n<!-- x -->\nold\n<!-- end of x -->\n\nrest\n"
	for _, c := range []struct {
		part, text, want string
	}{
		{"x", "new\n", "# A\n\n<!-- x -->\n\nnew\n\n<!-- end of x -->\n\nrest\n"},
		{"y", "new\n", ""},
	} {
		got, err := with(page, c.part, c.text)
		if got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("part %s: %v, %q, want %q", c.part, err, got, c.want)
		}
	}
	if _, err := with("<!-- x -->\n", "x", ""); err == nil {
		t.Error("a part without an end is taken")
	}
}

func TestATableKeepsItsColumns(t *testing.T) {
	if got, want := Table([]string{"a", "b"}, [][]string{{"x|y", "z"}}), "| a | b |\n|---|---|\n| x\\|y | z |\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
