package tidy

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var wordingOf = flag.String("wording", ".", "check the wording of only these files or directories, with commas")

// houseWord is a word that the project once used in a private sense.
type houseWord struct {
	private  string // matches the private sense
	standard string // the word to use
	unless   string // if this matches the same passage, the word has its standard sense there
}

// The word "group" is not among the banned words because "Raft group" is standard, and the glossary
// defines the short form. "Frozen" is allowed because it is the standard word for a process after
// SIGSTOP.
var houseWords = []houseWord{
	{`sources?`, "primary", `shovel|bridge|upstream|federat|binding|exchange|terminus|target|destination|AMQP 1\.0|source (code|file|tree|address)|(open|data|from|only) source|built|build`},
	{`take-overs?`, "failover", ``},
	{`(can|cannot|may|can't) go back|going back|^#* ?go back$|go back to (the|an) (older|earlier) (version|release)`, "failback, downgrade", ``},
	{`(go|goes|going|went|gone) on`, "continue, resume, reconnect, stay up", ``},
	{`standby link`, "replication", ``},
	{`(follows?|following) (the|its|a|this|that|another) (primary|cluster)|(standbys?|backups?) (that )?follows?|not following|follows no more|(is|be|are) followed[.,;:]|cluster to follow`, "replicate from, tail", ``},
	{`(a|the|its|their|no) holds?|log (that )?is held`, "log retention", ``},
	{`seed(s|ed|ing)?`, "initial snapshot", `random|test|simulat|fuzz|round|SEED=`},
	{`(wind|winds|winding|wound)( \w+){0,3} back`, "rewind", ``},
	{`lost tails?`, "unreplicated messages", ``},
	{`whole (up to|until|here|backups?)|(is|are|was|were) whole`, "recovery point; complete, full, intact", ``},
	{`silent`, "unreachable, unresponsive", `silent (data )?(loss|corruption)`},
	{`(node|nodes) (that )?(does not run|must not run)|node that runs[.,;:]|of \S+ run$`, "running, stopped", ``},
	{`(?-i:machines?)`, "host; state machine", ``},
	{`(is|are|was|were|be|been|being)( not)? told|(tells?|told) of|tells (what|how|which|why|when|whether|more|it at)|tells[.,;:)]`, "receives, reports", `apart`},
	{`(is|are|was|were|be|been)( not)? asked|who asks|asks? (it|there)|asked again`, "query, request", ``},
	{`authorit(y|ies)`, "CA", ``},
	{`folders?`, "directory", ``},
	{`doubled|doubles? (nothing|it|a message|messages)`, "duplicated", `delay|backoff|size|timeout|interval`},
	{`draws?|drawn|drew|drawing`, "move", `random|chart|graph|diagram|web UI`},
	{`(is|are|stands?|was|nothing|anything|what) in the way`, "blocker", ``},
	{`^(?-i:Look|A second|Withdraw|Lift)$`, "Warning, Message rate, Revoke, Remove", ``},
	{`verbs?`, "subcommand", `HTTP verb`},
	{`who did what`, "audit log", ``},
	{`web page`, "web UI", ``},
	{`^(?-i:Most) [\w ]+ that|(its|their|at the) most[.,;:]|at the least`, "maximum, minimum, limit", ``},
	{`what (\w+ ){1,2}lack(s|ed)?|(its|the|a|their) lacks?[.,;:]|(its|their) lacks?`, "missing, gap", ``},
	{`patience|patient`, "timeout, retry", ``},
	{`troubles?`, "error, cause, problem", ``},
	{`errands?`, "admin session", ``},
	{`particulars`, "annotation data", ``},
	{`(the|its|their) remains`, "pending purge", ``},
	{`(its|their|message's) marks`, "message metadata", ``},
	{`bury|buries|buried|burying`, "dead-letter, tombstone", ``},
	{`beside[.,;:]`, "side data; in the background", ``},
	{`judge[sd]?|judging|judge?ment`, "authorize, authenticate, validate, evaluate", ``},
	{`deaf|young (nodes?|groups?|clusters?)|(its|node's) face`, "unregistered, bootstrapping, handler", ``},
	{`fate`, "outcome", `fate.sharing`},
	{`likeness`, "section cache", ``},
	{`pulse|duty`, "disk watchdog, sync load", `duty cycle`},
	{`tempo`, "throttle", ``},
	{`mend(s|ed|ing)?`, "fix, repair", ``},
	{`for good|unsaid`, "permanently; silently", ``},
}

// wordingExceptions allow an otherwise banned word below a path, in the passages that contain a
// text.
var wordingExceptions = []struct{ path, text, word, reason string }{
	{"amqp", "", "source", "the source terminus of an AMQP 1.0 link"},
	{"cmd/internal/bridge", "", "source", "the source of a shovel"},
	{"cmd/internal/admin/page/static/shovels.js", "", "source", "the source of a shovel"},
	{"docs/bridges.md", "", "source", "the source of a shovel"},
	{"docs/bridges-reference.md", "", "source", "the source of a shovel"},
	{"cmd/understudy/bindings.go", "SOURCE", "source", "a released column title: a binding's source exchange"},
	{"cmd/internal/testing/runner", "", "seed", "the seed of a random generator"},
	{"cmd/internal/testing/overlay", "", "seed", "the seed of a random generator"},
	{"cmd/internal/testing/overlay", "NewSource", "source", "a type of math/rand"},
	{"cmd/internal/testing/planted", "", "seed", "the seed of a random generator"},
	{"internal/replay", "", "seed", "the seed of a random generator"},
	{"core/doc.go", "the dispatch of commands", "machine", "a file name, in the index of files"},
	{"replication/doc.go", "the interfaces to the state machine", "machine", "a file name, in the index of files"},
	{"link/source/doc.go", "Package source", "source", "a released package name"},
	{"link/source", "the source is the standby itself", "source", "released standbys compare this text"},
	{"cmd/internal/tools/losttail", "publishes that only the former source ", "source", "stored in a description that identifies a vhost"},
	{"cmd/internal/tools/losttail", "all publishes of the lost tail of ", "lost tail", "stored in a description that identifies a vhost"},
}

// names matches text that keeps its spelling: code spans of one word, subcommands, URLs, link
// targets, flags, paths, qualified and hyphenated names, and terms that contain a retired word.
var names = regexp.MustCompile("`[^`\\s]+`" + `|\]\([^)]*\)|\{\w+\}(/\w+)*|(^|\s)--?[a-z][\w-]*|\w+([-_/.=]+\w+)+|\w+=|` +
	`(?i:migrate follow|(state|virtual)[\s-]machines?|certificate\sauthorit\w+)`)

type wordRule struct {
	houseWord
	match, exempt *regexp.Regexp
}

func wordRules() (all []wordRule) {
	for _, w := range houseWords {
		r := wordRule{houseWord: w, match: regexp.MustCompile(`(?i)(?:^|\b)(?:` + w.private + `)(?:\b|\s|$)`)}
		if w.unless != "" {
			r.exempt = regexp.MustCompile("(?i)" + w.unless)
		}
		all = append(all, r)
	}
	return all
}

// houseWordsIn returns one complaint for each use of a retired word in a file.
func houseWordsIn(t *testing.T, rules []wordRule, name, text string) (complaints []string) {
	for _, p := range passagesOf(t, name, text) {
		prose := names.ReplaceAllStringFunc(p.text, func(s string) string {
			if strings.HasPrefix(strings.ToLower(s), "take-over") {
				return s
			}
			return strings.Repeat("_", len(s))
		})
		prose = strings.ReplaceAll(prose, "\n", " ")
		skipped := len(prose) - len(strings.TrimLeft(prose, " "))
		prose = strings.TrimSpace(prose)
		for _, r := range rules {
			for _, at := range r.match.FindAllStringIndex(prose, -1) {
				word := strings.TrimSpace(prose[at[0]:at[1]])
				if (r.exempt != nil && r.exempt.MatchString(p.text)) || excepted(name, p.text, word) {
					continue
				}
				line := p.line + strings.Count(p.text[:skipped+at[0]], "\n")
				complaints = append(complaints, fmt.Sprintf("%s:%d: %q: write %s", name, line, word, r.standard))
			}
		}
	}
	return complaints
}

func excepted(name, text, word string) bool {
	for _, e := range wordingExceptions {
		if within(name, e.path) && strings.Contains(text, e.text) && strings.HasPrefix(strings.ToLower(word), e.word) {
			return true
		}
	}
	return false
}

func TestUserFacingTextUsesTheStandardWords(t *testing.T) {
	t.Parallel()
	selected := func(name string) bool {
		return slices.ContainsFunc(strings.Split(*wordingOf, ","), func(dir string) bool { return dir == "." || within(name, dir) })
	}
	rules, root := wordRules(), os.DirFS(rootDir)
	var complaints []string
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (strings.HasPrefix(d.Name(), ".") || generated[name] || d.Name() == "testdata"):
			return fs.SkipDir
		case d.IsDir() || !selected(name):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		complaints = append(complaints, houseWordsIn(t, rules, name, string(text))...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(complaints) > 0 {
		t.Errorf("%d retired words:\n%s", len(complaints), strings.Join(complaints, "\n"))
	}
}

func TestTheWordingCheckSeparatesPrivateFromStandardSenses(t *testing.T) {
	rules := wordRules()
	for _, c := range []struct {
		name, text string
		want       int
	}{
		{"docs/a.md", "The standby follows its source.", 2},
		{"docs/a.md", "Clients go\non at the standby after a take-over.", 2},
		{"docs/a.md", "A shovel reads its source. `--link-source` names the primary.", 0},
		{"docs/a.md", "Set link-source, then run `understudy standby lost-tail`.", 0},
		{"docs/a.md", "A state machine, a certificate authority, a Raft follower, troubleshooting.", 0},
		{"docs/a.md", "The message goes back to its queue, which holds it.", 0},
		{"docs/bridges.md", "The source is down.", 0},
		{"link/a.go", "package a\n// the folder\nvar a, b = \"source\", \"no use of the source\"", 1},
		{"link/a_test.go", "package a\nvar b = \"no use of the source\"", 0},
		{"link/doc.go", "// Package a winds a node back.\npackage a", 1},
		{"cmd/internal/admin/page/a.js", "// a folder\nconst folder = html`<b title=\"a folder\">${source ? \"Look\" : `the seed`} Mend it</b>`", 4},
		{"deploy/files/a.yaml", "# for this machine alone\nlink-seed: 1", 1},
	} {
		if got := houseWordsIn(t, rules, c.name, c.text); len(got) != c.want {
			t.Errorf("%s: %q has %d retired words, want %d: %q", c.name, c.text, len(got), c.want, got)
		}
	}
}
