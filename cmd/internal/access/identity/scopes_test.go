package identity

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/understudy-mq/understudy/session/auth"
)

func reads(s *Scopes, vhost, queue string) bool {
	r := s.In(vhost)
	return r != nil && r.Allows(auth.Read, queue)
}

func TestScopesGrantTheirPermissions(t *testing.T) {
	variables := map[string]string{"sub": "al*ce/.+", "range": "a-z"}
	for _, c := range []struct {
		scope        string
		regexp       bool
		vhost, queue string
		want         bool
	}{
		{"read:*/*", false, "/", "q", true},
		{"write:*/*", false, "/", "q", false},
		{"read:%2F/a%2Fb+c%2A", false, "/", "a/b c*", true},
		{"read:%2F/a%2A", false, "/", "ab", false},
		{"read:v/*a", false, "v", "aa", true},
		{"read:v/a*a", false, "v", "a", false},
		{"read:v/q/key", false, "v", "q", true},
		{"read:*/{vhost}-*", false, "/", "/-1", true},
		{"read:*/{vhost}", false, "*", "q", false},
		{"read:*/{sub}", false, "v", "al*ce/.+", true},
		{"read:*/{sub}", false, "v", "alice/.+", false},
		{"read:*/{missing}", false, "v", "missing", false},
		{`read:\x2f/q[0-9]{2}`, true, "/", "q12", true},
		{"read:v/a|b", true, "v", "ab", false},
		{"read:v/a)|(.*", true, "v", "x", false},
		{`read:v/\Qa`, true, "v", "a", false},
		{"read:v/{sub}", true, "v", "al*ce/.+", true},
		{"read:v/{sub}", true, "v", "allce/xx", false},
		{"read:v/[{range}]", true, "v", "m", false},
		{"read:.*/{vhost}", true, "a.c", "abc", false},
	} {
		if s := ParseScopes([]string{c.scope}, ScopeOptions{variables, c.regexp}); reads(s, c.vhost, c.queue) != c.want {
			t.Errorf("%s reads %q in %q: %v; ignored: %v", c.scope, c.queue, c.vhost, !c.want, s.Ignored())
		}
	}
}

func TestAnInvalidScopeIsIgnoredWithItsReason(t *testing.T) {
	for scope, reason := range map[string]string{
		"openid": "neither", "tag:": "neither", "read:v": "VHOST/NAME", "read:///q": "%2F", "read:v/%zz": "percent", "read:v/{": "%7B",
		"read:v/{sub}": `no text claim "sub"`, "read:v/" + strings.Repeat("q", scopeBytesMax): "longer",
	} {
		s := ParseScopes([]string{scope, "tag:management"}, ScopeOptions{})
		if x := s.Ignored(); len(x) != 1 || !strings.Contains(x[0].Reason, reason) ||
			s.In("v") != nil || !slices.Equal(s.Tags(), []string{"management"}) {
			t.Errorf("%.40s: ignored %.200v, want %q", scope, x, reason)
		}
	}
}

func TestTheScopesOfOneLoginHaveABudget(t *testing.T) {
	var repeated, expanded []string
	for i := range 200 {
		repeated = append(repeated, "read:v/(abcdefgh){1000}"+strings.Repeat("x", i))
		expanded = append(expanded, "read:v/"+strings.Repeat("{big}", i+1))
	}
	if s := ParseScopes(repeated, ScopeOptions{Regexp: true}); len(s.Used()) > 12 {
		t.Errorf("%d large expressions are compiled", len(s.Used()))
	}
	if s := ParseScopes(expanded, ScopeOptions{Variables: map[string]string{"big": strings.Repeat("x", 40_000)}}); len(s.Used()) > 7 {
		t.Errorf("%d large scopes are expanded", len(s.Used()))
	}
}

func TestWildcardsMatchAsTheirRegularExpression(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringOfN(rapid.RuneFrom([]rune("ab*/")), 0, 4, -1)
		parts := rapid.SliceOfN(text, 1, 4).Draw(t, "parts")
		name := text.Draw(t, "name") + text.Draw(t, "more")
		var encoded, quoted []string
		for _, p := range parts {
			encoded, quoted = append(encoded, url.QueryEscape(p)), append(quoted, regexp.QuoteMeta(p))
		}
		s := ParseScopes([]string{"read:v/" + strings.Join(encoded, "*")}, ScopeOptions{})
		if want := regexp.MustCompile("^" + strings.Join(quoted, ".*") + "$").MatchString(name); reads(s, "v", name) != want {
			t.Fatalf("%v, want %v", !want, want)
		}
	})
}

// FuzzScopes checks that every scope is used or ignored, that a scope grants only its own
// operation, and that a claim matches nothing but itself.
func FuzzScopes(f *testing.F) {
	for _, scope := range []string{
		"read:%2F/a*b/{sub}.*", "tag:administrator", "write:{vhost}/(a|b){2}", "configure:*/%", `read:v/\Q{sub}`,
	} {
		f.Add(scope, "a*", "ab", false)
		f.Add(scope, ".*", "ab", true)
	}
	f.Fuzz(func(t *testing.T, scope, claim, name string, isRegexp bool) {
		o := ScopeOptions{Variables: map[string]string{"sub": claim}, Regexp: isRegexp}
		s := ParseScopes([]string{scope}, o)
		if len(s.Used())+len(s.Ignored()) != 1 || (len(s.Tags()) > 0 && !strings.HasPrefix(scope, "tag:")) {
			t.Fatalf("used %q, ignored %q, tags %q", s.Used(), s.Ignored(), s.Tags())
		}
		if r := s.In(name); r != nil {
			for text, op := range operations {
				if r.AllowsSome(op) != strings.HasPrefix(scope, text+":") || (r.AllowsKey(op, name, claim) && !r.Allows(op, name)) ||
					(r.AllowsEveryKey(op, name) && !r.AllowsKey(op, name, claim)) {
					t.Fatalf("the rights for %s are inconsistent", text)
				}
			}
			s.rightsIn(name)
		}
		if reads(ParseScopes([]string{"read:v/{sub}"}, o), "v", name) && string([]rune(name)) != string([]rune(claim)) {
			t.Fatalf("the claim %q matches %q", claim, name)
		}
	})
}
