package page

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

var pictures = flag.String("pictures", "", "a directory for a screenshot of each page and dialog")

// npm installs the tools that check the web UI, and the original packages of its vendored
// libraries. It returns their directory.
func npm(t testing.TB) string {
	t.Helper()
	const axe, typescript, preact, htm, uplot = "4.14.1", "7.0.2", "10.29.8", "3.1.1", "1.6.32"
	key := strings.Join([]string{"page", axe, typescript, preact, htm, uplot}, "-")
	return filepath.Join(programs.NodeModules(t, key, "axe-core@"+axe, "typescript@"+typescript,
		"preact@"+preact, "htm@"+htm, "uplot@"+uplot), "node_modules")
}

// own is the directory of the web UI's source code.
const own = "../../../cmd/internal/admin/page"

// TypeScript checks the modules' JSDoc types against the types of the API and of the libraries.
func TestTheModulesFitTheirTypes(t *testing.T) {
	modules := npm(t)
	source, err := filepath.Abs(own)
	if err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(t.TempDir(), "tsconfig.json")
	text, err := json.Marshal(map[string]any{
		"compilerOptions": map[string]any{
			"allowJs":           true,
			"checkJs":           true,
			"noEmit":            true,
			"strict":            true,
			"noUnusedLocals":    true,
			"noImplicitReturns": true,
			"target":            "esnext",
			"module":            "esnext",
			"moduleResolution":  "bundler",
			"lib":               []string{"esnext", "dom", "dom.iterable"},
			"types":             []string{},
			"paths":             map[string][]string{"*": {filepath.Join(modules, "*")}},
		},
		"include": []string{filepath.Join(source, "api.d.ts"), filepath.Join(source, "static", "*.js")},
	})
	if err == nil {
		err = os.WriteFile(config, text, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), filepath.Join(modules, ".bin", "tsc"),
		"--project", config).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestLibrariesAreAsTheirPackagesShipThem compares static/vendor with npm's.
func TestLibrariesAreAsTheirPackagesShipThem(t *testing.T) {
	modules := npm(t)
	for file, from := range map[string]string{
		"preact.min.umd.js": "preact/dist/preact.min.umd.js",
		"hooks.umd.js":      "preact/hooks/dist/hooks.umd.js",
		"htm.umd.js":        "htm/dist/htm.umd.js",
		"uPlot.iife.min.js": "uplot/dist/uPlot.iife.min.js",
		"uPlot.min.css":     "uplot/dist/uPlot.min.css",
	} {
		ours, err := os.ReadFile(filepath.Join(own, "static", "vendor", file))
		theirs, err2 := os.ReadFile(filepath.Join(modules, from))
		if err != nil || err2 != nil || !bytes.Equal(ours, theirs) {
			t.Errorf("%s is not %s (%v, %v)", file, from, err, err2)
		}
	}
}

// A new user logs in, sends a first message with the commands that the web UI shows, and reaches a
// stuck consumer in three clicks.
func TestANewcomerFindsTheMessagesOfAStuckConsumer(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	b := open(t, "http://"+node.Admin)
	b.logIn("guest", "wrong")
	b.shows("Wrong username or password.")
	b.logIn("guest", "guest")
	b.shows("All is well", "There are no queues yet")
	run(t, ask(b, chromedp.Text(chromedp.CSS(`.quickstart code`))))
	b.await("the first message", func() bool { return !strings.Contains(b.text(), "There are no queues yet") })
	play(t, node)
	b.follow("Unacked")
	b.follow("billing")
	b.shows("billing-worker", fmt.Sprintf("Show %d messages", held))
	b.follow(fmt.Sprintf("Show %d messages", held))
	b.shows("Unacked for")
	b.follow("Log out")
	b.shows("Password")
}

// run runs commands as somebody would who has the binary on the path.
func run(t testing.TB, commands string) {
	t.Helper()
	bin := t.TempDir()
	if err := os.Symlink(harness.Binary(t), filepath.Join(bin, "understudy")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", commands)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", commands, err, out)
	}
}

// places lists all pages, each with a text that it must show. The user guest is reported as a
// problem, because other users exist.
var places = []struct{ name, place, text string }{
	{"overview", "", "understudy users delete guest"},
	{"queues", "queues", "no consumers"},
	{"queue", "queues/%2F/" + escape(nasty), "Ready messages"},
	{"stuck", "queues/%2F/billing", "billing-worker"},
	{"dots", "queues/%2F/..", "no messages and no consumers"},
	{"stream", "queues/%2F/events", nasty + " number 2"},
	{"messages", "messages/%2F?limit=2&bodies=true&queue=" + escape(nasty), "held without an acknowledgement"},
	{"exchanges", "exchanges", nasty},
	{"exchange", "exchanges/%2F/" + escape(nasty), "Unbind"},
	{"routing", "routing?exchange=" + escape(nasty) + "&key=a", "Routed to"},
	{"clients", "connections", "billing-worker"},
	{"sessions", "sessions", "attached"},
	{"session", "sessions/%2F/" + escape(nasty) + "?user=" + escape(nasty), "after its connection is lost"},
	{"shovels", "shovels", nasty},
	{"federation", "federation", nasty},
	{"policies", "policies", nasty},
	{"operator-policies", "operator-policies", nasty},
	{"limits", "limits", nasty},
	{"users", "users", nasty},
	{"permissions", "permissions", "Revoke"},
	{"topic-permissions", "topic-permissions", nasty},
	{"vhosts", "vhosts", "elsewhere"},
	{"definitions", "definitions", "no messages"},
	{"audit", "audit?all=yes", "permission set"},
	{"cluster", "cluster", "(this node)"},
	{"node", "cluster/1", "It has the last 1 d"},
	{"problems", "problems", "understudy users delete guest"},
	{"nowhere", "constructor", "Page not found"},
}

// Every page must show names as text, not as markup, and pass axe-core's accessibility checks. Each
// page is checked with one colour scheme and window size here, and with all of them with -tags
// interop.
func TestPagesEscapeNamesAndAreAccessible(t *testing.T) {
	b := visitAll(t, oneAppearance)
	b.seesLittle()
	// Prove that the test would notice injected markup, as a violation of the content security policy.
	b.do(chromedp.Evaluate[chromedp.Void](`document.body.insertAdjacentHTML("beforeend", "` + nasty + `")`))
	b.await("a complaint", func() bool { return len(b.forgive()) > 0 })
}

// seesLittle checks that a user with the management tag and only read permission is offered nothing
// else.
func (b *tab) seesLittle() {
	b.t.Helper()
	b.follow("Log out")
	b.logIn("manager", "p")
	for _, p := range [][]string{ // a page, a text that it must show, and texts that it must not
		{"queues/%2F/billing", "Purge", "Admin", "Cluster", "Problems", "Publish message",
			"Delete", "Pause delivery", "Add binding", "Close connection"},
		{"queues", "billing", "Add queue"},
		{"exchanges", nasty, "Add exchange"},
		{"exchanges/%2F/" + escape(nasty), "Incoming bindings", "Publish message", "Delete"},
		{"policies", nasty, "Add policy", "Edit", "Delete"},
		{"operator-policies", "max-length", "Add operator policy", "Edit", "Delete"},
		{"shovels", nasty, "Add shovel", "Restart", "Delete"},
		{"federation", "There are no links", "Add upstream"},
		{"limits", "Vhost limits", "Set vhost limit", "User limits"},
		{"users", "You are not allowed to see this page", "Add user"},
		{"cluster", "monitoring tag"},
		{"queues/elsewhere", "Cannot find this list"},
	} {
		b.visit(p[0])
		b.shows(p[1], "manager")
		for _, hidden := range p[2:] {
			if text := b.text(); strings.Contains(text, hidden) {
				b.t.Errorf("%s shows %q to a user who may only read:\n%s", p[0], hidden, text)
			}
		}
	}
}

// oneAppearance returns the colour scheme and window size with which the nth page of the web UI is
// checked.
func oneAppearance(n int) []appearance { return appearances[n%len(appearances):][:1] }

// visitAll checks every page of the web UI, with the colour schemes and window sizes that the given
// function selects for it.
func visitAll(t testing.TB, in func(page int) []appearance) *tab {
	t.Helper()
	node := harness.Start(t, harness.Options{}).Node(1)
	play(t, node)
	b := open(t, "http://"+node.Admin)
	b.shows("Password")
	b.check("login", in(0))
	b.logIn("guest", "guest")
	b.shows("Log out")
	for i, p := range places {
		b.visit(p.place)
		b.shows(p.text)
		b.await("all data", func() bool { return !strings.Contains(b.text(), "Loading …") })
		if strings.Contains(p.place, escape(nasty)) || p.name == "queues" || p.name == "clients" || p.name == "sessions" {
			b.shows(nasty)
		}
		b.check(p.name, in(i+1))
	}
	if said := b.forgive(); len(said) > 0 {
		t.Errorf("the browser says: %q", said)
	}
	return b
}

// violation is a failed rule of axe-core, with the elements that fail it.
type violation struct {
	ID    string `json:"id"`
	Help  string `json:"help"`
	Nodes []struct {
		HTML    string `json:"html"`
		Summary string `json:"failureSummary"`
	} `json:"nodes"`
}

// check runs axe-core's accessibility checks with each colour scheme and window size: on the open
// dialog if there is one, otherwise on the page.
func (b *tab) check(name string, in []appearance) {
	b.t.Helper()
	if len(in) > 0 && !ask(b, chromedp.Evaluate[bool](`"axe" in window`)) {
		axe, err := os.ReadFile(filepath.Join(npm(b.t), "axe-core", "axe.min.js"))
		if err != nil {
			b.t.Fatal(err)
		}
		b.do(chromedp.Evaluate[chromedp.Void](string(axe)))
	}
	const run = `axe.run(document.querySelector("dialog[open]") ?? document, { resultTypes: ["violations"], rules: { "target-size": { enabled: true } } })`
	for _, l := range in {
		b.as(l)
		for _, f := range ask(b, chromedp.Evaluate[[]violation](run+`.then((r) => r.violations)`, chromedp.EvalAwaitPromise)) {
			text, _ := json.MarshalIndent(f.Nodes, "", "  ")
			b.t.Errorf("%s, %s: %s: %s\n%s", name, l.name, f.ID, f.Help, text)
		}
		if ask(b, chromedp.Evaluate[bool](`[document.documentElement, ...document.querySelectorAll("dialog[open]")].some((e) => e.scrollWidth > e.clientWidth)`)) {
			b.t.Errorf("%s, %s: it is wider than the window", name, l.name)
		}
		b.picture(name + "-" + l.name)
	}
}

// picture saves a screenshot if -pictures is set.
func (b *tab) picture(name string) {
	if *pictures == "" {
		return
	}
	if err := os.WriteFile(filepath.Join(*pictures, name+".png"), ask(b, chromedp.FullScreenshot(100)), 0o644); err != nil {
		b.t.Fatal(err)
	}
}
