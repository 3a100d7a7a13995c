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

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/programs"
)

var pictures = flag.String("pictures", "", "a folder for a picture of each page")

// npm answers the folder of the packages that the page is checked with, and of those that it is made of, for their types and as they were
// shipped.
func npm(t testing.TB) string {
	t.Helper()
	const axe, typescript, preact, htm, uplot = "4.14.1", "7.0.2", "10.29.8", "3.1.1", "1.6.32"
	key := strings.Join([]string{"page", axe, typescript, preact, htm, uplot}, "-")
	return filepath.Join(programs.NodeModules(t, key, "axe-core@"+axe, "typescript@"+typescript, "preact@"+preact, "htm@"+htm, "uplot@"+uplot), "node_modules")
}

// own is the folder of what is tested.
const own = "../../../cmd/internal/page"

// TestTheModulesFitTheirTypes has TypeScript check the modules by what their comments say, against the API's types and the libraries'.
func TestTheModulesFitTheirTypes(t *testing.T) {
	modules := npm(t)
	source, err := filepath.Abs(own)
	if err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(t.TempDir(), "tsconfig.json")
	text, err := json.Marshal(map[string]any{
		"compilerOptions": map[string]any{
			"allowJs": true, "checkJs": true, "noEmit": true, "strict": true, "noUnusedLocals": true, "noImplicitReturns": true,
			"target": "esnext", "module": "esnext", "moduleResolution": "bundler", "lib": []string{"esnext", "dom", "dom.iterable"}, "types": []string{},
			"paths": map[string][]string{"*": {filepath.Join(modules, "*")}},
		},
		"include": []string{filepath.Join(source, "api.d.ts"), filepath.Join(source, "static", "*.js")},
	})
	if err == nil {
		err = os.WriteFile(config, text, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), filepath.Join(modules, ".bin", "tsc"), "--project", config).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestLibrariesAreAsTheirPackagesShipThem compares static/vendor with npm's.
func TestLibrariesAreAsTheirPackagesShipThem(t *testing.T) {
	modules := npm(t)
	for file, from := range map[string]string{
		"preact.min.umd.js": "preact/dist/preact.min.umd.js", "hooks.umd.js": "preact/hooks/dist/hooks.umd.js", "htm.umd.js": "htm/dist/htm.umd.js",
		"uPlot.iife.min.js": "uplot/dist/uPlot.iife.min.js", "uPlot.min.css": "uplot/dist/uPlot.min.css",
	} {
		ours, err := os.ReadFile(filepath.Join(own, "static", "vendor", file))
		theirs, err2 := os.ReadFile(filepath.Join(modules, from))
		if err != nil || err2 != nil || !bytes.Equal(ours, theirs) {
			t.Errorf("%s is not %s (%v, %v)", file, from, err, err2)
		}
	}
}

// TestANewcomerFindsWhatAStuckConsumerHolds: from the first login on, by a first message, sent as the page says, to the stuck consumer in
// three clicks.
func TestANewcomerFindsWhatAStuckConsumerHolds(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	b := open(t, "http://"+node.Admin)
	b.logIn("guest", "wrong")
	b.shows("The name or the password is wrong.")
	b.logIn("guest", "guest")
	b.shows("All is well", "There are no queues yet")
	run(t, ask(b, chromedp.Text(chromedp.CSS(`.first code`))))
	b.await("the first message", func() bool { return !strings.Contains(b.text(), "There are no queues yet") })
	play(t, node)
	b.follow("Unacked")
	b.follow("billing")
	b.shows("billing-worker", fmt.Sprintf("Each of the %d messages", held))
	b.follow("Each of the")
	b.shows("№ ")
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

// places are all pages, each with a text that it shows of the scene; guest is a problem there, since it is not the only user.
var places = []struct{ name, place, text string }{
	{"overview", "", "understudy users delete guest"},
	{"queues", "queues", "nobody consumes"},
	{"queue", "queues/%2F/" + escape(nasty), "Ready messages"},
	{"stuck", "queues/%2F/billing", "billing-worker"},
	{"dots", "queues/%2F/..", "Nothing waits, and nobody consumes"},
	{"clients", "connections", "billing-worker"},
	{"sessions", "sessions", "attached"},
	{"session", "sessions/%2F/" + escape(nasty) + "?user=" + escape(nasty), "Waits for"},
	{"cluster", "cluster", "the one that answers you"},
	{"problems", "problems", "The user guest is still there"},
	{"routing", "routing?exchange=" + escape(nasty) + "&key=a", "It goes to"},
	{"users", "access", "Add a user"},
	{"permissions", "access/permissions", "Withdraw"},
	{"vhosts", "access/vhosts", "Add a vhost"},
	{"policies", "access/policies", nasty},
	{"limits", "access/limits", nasty},
	{"stream", "queues/%2F/events", nasty + " number 2"},
	{"definitions", "access/definitions", "no messages"},
	{"audit", "access/audit?all=yes", "permission set"},
	{"nowhere", "constructor", "There is no such page"},
}

// TestNamesAreTextAndNobodyIsShutOut opens every page. Each must show the names of the scene as text, and axe-core find nothing that shuts
// somebody out: here in one look for each page, with -tags interop in every look.
func TestNamesAreTextAndNobodyIsShutOut(t *testing.T) {
	b := visitAll(t, func(page int) []look { return looks[page%len(looks):][:1] })
	b.seesLittle()
	// What would run, and what the policy says of it, is heard.
	b.do(chromedp.Evaluate[chromedp.Void](`document.body.insertAdjacentHTML("beforeend", "` + nasty + `")`))
	b.await("a complaint", func() bool { return len(b.forgive()) > 0 })
}

// seesLittle: who has the tag management alone sees neither other vhosts nor users nor the take-over, and is offered what it may do.
func (b *tab) seesLittle() {
	b.t.Helper()
	b.follow("Log out")
	b.logIn("manager", "p")
	b.visit("queues/%2F/billing")
	b.shows("Unacked messages", "Purge")
	for _, hidden := range []string{"Access", "Cluster", "Problems", "Publish", "Delete"} {
		if strings.Contains(b.text(), hidden) {
			b.t.Errorf("who may only read is shown %q:\n%s", hidden, b.text())
		}
	}
	b.visit("access/users")
	b.shows("You may not see this list")
	b.visit("cluster")
	b.shows("You may not see the cluster")
	b.visit("queues/elsewhere")
	b.shows("This list is not there")
}

// visitAll checks every page in some looks.
func visitAll(t testing.TB, in func(page int) []look) *tab {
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

// violation is a rule of axe-core's that does not hold, with where.
type violation struct {
	ID    string `json:"id"`
	Help  string `json:"help"`
	Nodes []struct {
		HTML    string `json:"html"`
		Summary string `json:"failureSummary"`
	} `json:"nodes"`
}

// check has axe-core judge what is shown, in each of the looks.
func (b *tab) check(name string, in []look) {
	b.t.Helper()
	axe, err := os.ReadFile(filepath.Join(npm(b.t), "axe-core", "axe.min.js"))
	if err != nil {
		b.t.Fatal(err)
	}
	b.do(chromedp.Evaluate[chromedp.Void](string(axe)))
	for _, l := range in {
		b.as(l)
		for _, f := range ask(b, chromedp.Evaluate[[]violation](`axe.run({ rules: { "target-size": { enabled: true } } }).then((r) => r.violations)`, chromedp.EvalAwaitPromise)) {
			text, _ := json.MarshalIndent(f.Nodes, "", "  ")
			b.t.Errorf("%s, %s: %s: %s\n%s", name, l.name, f.ID, f.Help, text)
		}
		if ask(b, chromedp.Evaluate[bool](`document.documentElement.scrollWidth > innerWidth`)) {
			b.t.Errorf("%s, %s: it is wider than the window", name, l.name)
		}
		b.picture(name + "-" + l.name)
	}
}

// picture takes one, if they are wanted.
func (b *tab) picture(name string) {
	if *pictures == "" {
		return
	}
	if err := os.WriteFile(filepath.Join(*pictures, name+".png"), ask(b, chromedp.FullScreenshot(100)), 0o644); err != nil {
		b.t.Fatal(err)
	}
}
