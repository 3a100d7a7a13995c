package tidy

import (
	"regexp"
	"strings"
	"testing"
)

var unboundedCompile = regexp.MustCompile(`\b(pattern\.Compile|regexp\.(Compile|CompilePOSIX|Match|MatchString))\(`)

// unboundedCompilers lists the files that compile a pattern of any size, each with its reason.
var unboundedCompilers = map[string]string{
	"core/pattern/pattern.go":                 "it implements the check",
	"core/internal/policies/policy.go":        "older versions have stored large patterns; Accept checks the size by feature level",
	"core/internal/policies/session.go":       "as policy.go",
	"session/auth/update.go":                  "it reads stored permissions; CheckPattern checks new ones",
	"cmd/internal/access/identity/pattern.go": "checkRegexp limits the total size of a token's patterns",
	"cmd/internal/tools/ctl/plugins.go":       "the pattern is an argument of the command that compiles it",
}

func TestAUsersPatternIsCompiledOnlyWithItsSizeCheck(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || within(f.dir, "interop") || strings.Contains(f.dir, "internal/testing/") {
			continue
		}
		call := unboundedCompile.FindString(f.text)
		switch listed := unboundedCompilers[f.path] != ""; {
		case call != "" && !listed:
			t.Errorf("%s calls %s...): use pattern.CompileBounded or namefilter.New", f.path, call)
		case call == "" && listed:
			t.Errorf("%s is listed, but compiles no pattern", f.path)
		}
	}
}
