package safetext

import "testing"

func TestAShellWordIsQuotedUnlessItIsPlain(t *testing.T) {
	for name, want := range map[string]string{"/": "/", "a-1.b": "a-1.b", "": "''", "a b": "'a b'", "a;$b'c": `'a;$b'\''c'`} {
		if got := ShellWord(name); got != want {
			t.Errorf("ShellWord(%q) is %s, want %s", name, got, want)
		}
	}
}
