package main

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
)

// internalTerm matches the words that an operator of a declared deployment does not need to know.
var internalTerm = regexp.MustCompile(
	`(?i)\b(fenc|generation|raft|feature\s+level|cluster('s)?\s+id|cluster <id>|invit|token|initial\s+snapshot|successor|reviv)`)

// flagOrSetting matches a name with hyphens, which keeps its spelling.
var flagOrSetting = regexp.MustCompile(`\w*(-+\w+)+`)

// termException allows some terms in the texts whose name begins with a prefix.
type termException struct{ prefix, terms, reason string }

var termExceptions = []termException{
	{"understudy groups", "raft", "the groups are its subject"},
	{"understudy dump-log", "raft", "a low-level tool"},
	{"understudy fingerprint", "raft", "a low-level tool"},
	{"understudy standby invite", "invit", "the invitation is its subject"},
	{"understudy standby unpair", "invit token", "it undoes a pairing by hand"},
	{"understudy serve --pair-file", "invit", "the file is an invitation"},
	{"understudy serve --groups", "raft", "the groups are its subject"},
	{"understudy serve --link", "token fenc initial snapshot", "the settings of a pair with tokens"},
	{"understudy log-level", "raft", "the name of a component"},
	{"understudy auth explain", "token", "a token of OAuth 2"},
	{"understudy migrate check", "token", "a token of OAuth 2"},
	{"health/logins.go", "token", "a token of OAuth 2"},
	{"health/failover.go", "invit", "only shown to a deployment by hand"},
	{"health/standby.go", "invit", "only shown to a deployment by hand"},
	{"health/link.go", "token", "only shown to sites that are not paired"},
	{"health/primary.go", "token", "only shown to a deployment by hand"},
	{"docs/by-hand.md", "cluster <id>", "a stopped node's data does not have its site's name"},
}

func TestHelpProblemsAndOutputsUseTheOperatorsTerms(t *testing.T) {
	used := map[termException]bool{}
	check := func(name, text string) {
		for _, term := range internalTerm.FindAllString(flagOrSetting.ReplaceAllString(text, ""), -1) {
			term = strings.ToLower(term)
			i := slices.IndexFunc(termExceptions, func(e termException) bool {
				return strings.HasPrefix(name, e.prefix) && strings.Contains(e.terms, term)
			})
			if i < 0 {
				t.Errorf("%s has the internal term %q: use those of docs/concepts.md, or print it only with --verbose:\n%s", name, term, text)
				continue
			}
			used[termExceptions[i]] = true
		}
	}
	eachHelpText(check)
	eachProblemText(t, check)
	expectedOutput := regexp.MustCompile("(?s)```text\n.*?```")
	for page, text := range manual.Pages(t) {
		for _, output := range expectedOutput.FindAllString(text, -1) {
			check(page, output)
		}
	}
	for _, e := range termExceptions {
		if !used[e] {
			t.Errorf("%s needs no exception any more", e.prefix)
		}
	}
}

// eachHelpText visits the help of each command and flag. A flag that names a token may explain it.
func eachHelpText(visit func(name, text string)) {
	for _, cmd := range allCommands(root()) {
		visit(cmd.CommandPath(), strings.Join([]string{cmd.Short, cmd.Long, cmd.Example}, "\n"))
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			text := f.Usage
			if strings.Contains(f.Name, "token") {
				text = strings.ReplaceAll(text, "token", "")
			}
			visit(cmd.CommandPath()+" --"+f.Name, text)
		})
	}
}

// eachProblemText visits the strings of several words in the package that words the problems.
func eachProblemText(t *testing.T, visit func(name, text string)) {
	paths, _ := filepath.Glob("../internal/monitor/health/*.go") // the exceptions go unused if there are none
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			if text, ok := n.(*ast.BasicLit); ok && strings.Contains(text.Value, " ") {
				visit("health/"+filepath.Base(path), text.Value)
			}
		}
	}
}

func TestOutputsNameSitesUnlessOnlyTheIDWillDo(t *testing.T) {
	const (
		own     = "00000000-0000-0000-0000-00000000000a"
		other   = "00000000-0000-0000-0000-00000000000b"
		earlier = "00000000-0000-0000-0000-00000000000c"
	)
	answers := map[string]any{
		"/api/status": api.Status{Site: "east", Role: api.RoleFenced, Problems: []api.Problem{{
			Why:    "Cluster " + other + " follows " + earlier + ".",
			Remedy: "forget standby-" + other + ", or recover --former " + other,
			Next:   new(api.Command("standby", "promote").Forced(other)),
		}}},
		"/api/link": api.Link{
			Cluster: own, Sites: map[string]string{other: "west", earlier: "east"}, Readers: []api.LinkReader{{Name: "standby-" + other}},
		},
		"/api/link/switchover": api.Promotion{Kind: "planned", Cluster: own, Source: other, NothingCanMissing: true},
		"/api/link/promote":    api.Promotion{Groups: []api.PromotionGroup{{Group: 1, LagEntries: 7, MissingSince: new(int64(86400000))}}},
		"/api/upgrade":         api.Upgrade{Readers: []api.Reads{{Name: "standby-" + other}}},
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(answers[r.URL.Path])
	}))
	defer node.Close()
	t.Setenv("UNDERSTUDY_ADMIN_URL", node.URL)
	for _, c := range []struct{ line, says string }{
		{"problems", "Cluster west follows " + earlier + ". forget standby-" + other + ", or recover --former " + other},
		{"problems", "promote --force --other-site west"},
		{"problems --json", `"--other-site","` + other},
		{"status", "role: former primary;"},
		{"status -v", "--other-site " + other},
		{"standby status", "BEHIND west"},
		{"standby status -v", "GROUP standby-" + other},
		{"standby switchover", "site east was promoted (planned); its primary was west"},
		{"standby promote", "MAY BE MISSING 1 7 confirmed after 1970-01-02"},
		{"upgrade status", "UP TO DATE west"},
	} {
		wantSuccess(t, c.line, c.says)
	}
}
