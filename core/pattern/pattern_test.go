package pattern

import (
	"strings"
	"testing"
)

func TestPatternsMatchAsInPCRE(t *testing.T) {
	for _, c := range []struct{ pattern, yes, no string }{
		{`^(?!amq\.).*`, "orders amq amqx x.amq.", "amq. amq.gen-1"},
		{`^(?!amq\.)(?!.*_retry$).+`, "orders _retry.x", "amq.x orders_retry"},
		{`^((?!foo).)*$`, "bar fo.o", "foo barfoo fooo"},
		{`^(?=.*a)(?=.*b).{3,}$`, "xab bxxa", "ab xxa"},
		{`^(?!(?=a)ab)a`, "ac a", "ab b"},
		{`(?i)^(?!AMQ\.).*$`, "orders", "amq.x AMQ.x"},
		{`(?<!\.)retry`, "retry x.y_retry", "x.retry"},
		{`(?<=^|\.)ab`, "ab x.ab", "xab"},
		{`^(\w)\1`, "aa", "ab"},
		{`^(a|b)(?:x|(c))\g{-1}\1`, "acca bccb", "axa"},
		{`^(?<x>a+)b\k<x>$`, "aba aabaa", "aabab ab"},
		{`^(?P<x>a+)b(?P=x)$`, "aba", "ab"},
		{`^(?>a*)ab`, "", "aab ab"},
		{`^(?=(a+))\1b`, "aab", "aac"},
		{`^(?:(?!ab)a|b){2}$`, "aa bb ba", "ab a"},
		{`(?=(?:a|b*)*c).b`, "abbc", "ab"},
		{`^(a*)*(?!b)\1$`, "a aaaa", "aab"},
		{`^[^\]a](?!b)`, "c", "]c ac cb"},
		{`^\Qa.(b\E(?!c)`, "a.(b", "axb a.(bc"},
		{`^a(?#a comment)\h?(?!b)\Z`, "a", "ab"},
	} {
		p, err := Compile(c.pattern)
		if err != nil {
			t.Error(err)
			continue
		}
		if p.Level() < 2 {
			t.Errorf("%s is taken for one that regexp knows", c.pattern)
		}
		for want, names := range map[bool]string{true: c.yes, false: c.no} {
			for _, name := range strings.Fields(names) {
				if p.MatchString(name) != want {
					t.Errorf("%s on %q: %v", c.pattern, name, !want)
				}
			}
		}
	}
}

func TestPatternsInGosSyntaxMatchAsInRegexp(t *testing.T) {
	p, err := Compile(`^a.*\.(b|c)$`)
	if err != nil || p.Level() > 0 || !p.MatchString("a.c") || p.MatchString("a.d") {
		t.Errorf("%+v, %v", p, err)
	}
}

func TestErrorsQuoteTheUsersOwnPattern(t *testing.T) {
	for text, want := range map[string]string{
		`(`:         "missing closing )",
		`(?!a`:      "missing closing )",
		`*`:         "missing argument to repetition operator",
		`(?!a)*+`:   "invalid nested repetition operator",
		`(a)\2`:     "back reference to group 2, which does not exist",
		`(a)\k<b>`:  "back reference to group b, which does not exist",
		`(?(1)a|b)`: "unsupported kind of group",
		`(?R)`:      "unsupported kind of group",
		`(?!a)\`:    "trailing backslash",
		`(?!a)[b`:   "missing closing ]",
		`(?#`:       "a comment has no closing parenthesis",
		`((?!a)(?:ab?){15}){60}(?:a?b?c?d?e?f?g?){900}`: "its repetitions exceed the limit of 10000 instructions",
	} {
		_, err := Compile(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "()") {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

// Without a step limit, each of these patterns would backtrack almost forever.
func TestAMatchEndsForEveryPattern(t *testing.T) {
	name := strings.Repeat("a", 255)
	for _, text := range []string{
		`^(?=(a*)*b)`, `^(a|a)*(?!a)b`, `^(a*)(a*)(a*)(a*)(a*)\1\2\3\4\5b`, `^(?!(?!(?!(a|aa)*b)(a|aa)*b)(a|aa)*b)(a|aa)*b`,
	} {
		p, err := Compile(text)
		if err != nil {
			t.Fatal(err)
		}
		if p.MatchString(name) {
			t.Errorf("%s matches", text)
		}
	}
}

func FuzzCompile(f *testing.F) {
	for _, seed := range []string{`^(?!amq\.).*`, `(a)\1`, `(?<=\Qa)\E)[^]b]`, `\g{-1}`, `(?'a'b)\k'a'`, `\k`, `(?P=`, `[[:alpha:]`} {
		f.Add(seed, "amq.x")
	}
	f.Fuzz(func(t *testing.T, text, name string) {
		if p, err := Compile(text); err == nil {
			p.MatchString(name)
		}
	})
}
