//go:build interop

package page

import (
	"strconv"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// put makes a change through the web UI's own login.
func (b *tab) put(path, body string) {
	b.t.Helper()
	call := `import("./static/http.js").then((m) => m.send("PUT", ` + strconv.Quote(path) + `, ` + body + `)).then(() => true)`
	ask(b, chromedp.Evaluate[bool](call, chromedp.EvalAwaitPromise))
}

func TestTheClusterPageNamesSitesAndShowsBackupsAndNodes(t *testing.T) {
	pair := harness.StartPair(t, harness.PairOptions{
		SourceArgs: []string{"--site-name", "london"}, StandbyArgs: []string{"--standby", "--site-name", "paris"},
	})
	b := open(t, "http://"+pair.Source.Node(1).Admin)
	b.logIn("guest", "guest")
	b.shows("Log out")
	b.visit("cluster")
	b.shows("london", "paris", "Automatic backups are off", "none is known", "complete")
	destination := t.TempDir()
	b.put("backup", `{to: `+strconv.Quote(destination)+`}`)
	b.shows(destination, "Current backup", "Running")
	b.check("cluster-backups", appearances)
	b.follow("Node 1")
	b.shows("Data directory", "It has the last 1 d", "Waits of a confirm", "Processor", "not measured")
	b.check("node", appearances)
	b.visit("cluster/7")
	b.shows("no such node")
}

func TestDialogsSayWhatTheHistoryKeeps(t *testing.T) {
	for hours, text := range map[string]string{"2": "with their bodies, for about 2 h", "0": "The message history is off"} {
		node := harness.Start(t, harness.Options{Args: []string{"--history-hours", hours}}).Node(1)
		b := open(t, "http://"+node.Admin)
		b.logIn("guest", "guest")
		b.shows("Log out")
		b.put("queues/%2F/q", "{durable: true}")
		b.visit("queues/%2F/q")
		b.press("", "Delete")
		b.shows(text)
		b.check("delete-queue-history-"+hours, oneAppearance(2))
	}
}

func TestPermissionsAreShownOnAPhone(t *testing.T) {
	b := open(t, "http://"+harness.Start(t, harness.Options{}).Node(1).Admin)
	b.logIn("guest", "guest")
	b.shows("Log out")
	b.put("permissions/%2F/guest", `{configure: "^orders[.].*", write: ".*", read: "^(billing|invoices)$"}`)
	b.visit("permissions")
	b.shows("Revoke")
	b.check("permissions", appearances) // the last one is a phone
	b.shows("configure: ^orders[.].*", "read: ^(billing|invoices)$")
}
