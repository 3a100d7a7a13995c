package page

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// chooseDefinitions gives the page a file to import, and opens the dialog that confirms it.
func (o *operator) chooseDefinitions(text string) {
	o.t.Helper()
	file := filepath.Join(o.t.TempDir(), "definitions.json")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		o.t.Fatal(err)
	}
	o.visit("definitions")
	o.do(chromedp.SetUploadFiles(chromedp.CSS(`input[type=file]`), []string{file}))
	o.press("", "Import definitions")
}

// cancel closes the open dialog, and waits until the page shows no error of it.
func (o *operator) cancel() {
	o.t.Helper()
	o.follow("Cancel")
	o.await("no dialog and no error", func() bool {
		return ask(o.tab, chromedp.Evaluate[bool](`!document.querySelector("dialog, main [role=alert]")`))
	})
}

func TestNumbersKeepEveryDigitInBothDirections(t *testing.T) {
	t.Parallel()
	const account, largest = "1234567890123456789", "9223372036854775807"
	o := operate(t, nil)
	o.chooseDefinitions(`{"queues":[{"vhost":"/","name":"q","durable":true,"arguments":{"x-max-length-bytes":` + largest + `}},],
		"policies":[{"vhost":"/","name":"big","pattern":"^none$","definition":{"max-length":` + account + `}}],
		"bindings":[{"vhost":"/","source":"amq.match","destination":"q","destination_type":"queue","arguments":{"acct":` + account + `}}],}`)
	o.submit()
	o.has("/api/definitions", `"acct":`+account, `"x-max-length-bytes":`+largest)

	o.visit("queues/%2F/q")
	o.shows("acct: "+account, "x-max-length-bytes: "+largest)
	o.press("", "Publish message")
	o.fill("body", "the payload")
	o.addCustomSetting("headers", "at", "number", "-"+account)
	o.addCustomSetting("headers", "ids", "JSON", `["`+account+`", `+largest+`, 0.5]`)
	o.submit()
	o.follow("the payload")
	o.shows("-"+account, `["`+account+`",`+largest+`,0.5]`)
	if d := o.receive(o.scene.connect("reader", nil), "q"); fmt.Sprintf("%T %[1]v", d.Headers["at"]) != "int64 -"+account {
		t.Errorf("received the headers %v", d.Headers)
	}

	o.visit("policies")
	o.press(account, "Edit")
	o.fill("pattern", "^other$")
	o.submit()
	o.has("/api/policies/%2F/big", `^other$`, `"max-length":`+account)

	for header, verdict := range map[string]string{account: "Routed to q", "%22" + account + "%22": "Unroutable"} {
		o.visit("queues")
		o.visit("routing?exchange=amq.match&headers=acct%3D" + header)
		o.shows(verdict)
	}
}

func TestAnImportThatEndsTheLoginSaysSoAndGivesItsResult(t *testing.T) {
	t.Parallel()
	o := operate(t, appearances[:1])
	o.chooseDefinitions(`{"users":[{"name":"guest","password":"other","tags":"administrator"},{"name":"ann","password":"p"}]}`)
	o.shows("This ends your login", "creates 1 object and updates 1")
	o.scene.put("/api/users/ann", `{"password":"her own"}`)
	o.refused("changed since the preview")
	o.shows("creates 0 objects and updates 2")
	o.submit()
	o.shows("Your login has ended", "Definitions imported.")
	o.check("login-after-import", o.appearances)
	o.logIn("guest", "other")
	o.shows("Log out")
}

func TestAStaleFormOverwritesNothing(t *testing.T) {
	t.Parallel()
	o := operate(t, nil)
	o.scene.put("/api/users/ann", `{"password":"p"}`)
	for _, queue := range []string{"in", "out"} { // the shovel would declare them at any moment
		o.scene.put("/api/queues/%2F/"+queue, `{"durable":true}`)
	}
	const shovel = `{"value":{"src-uri":"amqp://","src-queue":"in","dest-uri":"amqp://","dest-queue":"out","src-prefetch-count":%d}}`
	for _, x := range []struct{ place, row, path, body string }{
		{"users", "tagged", "users/tagged", `{"password":"p","tags":"t%d"}`},
		{"permissions", "ann", "permissions/%2F/ann", `{"configure":"","write":"","read":"%d"}`},
		{"topic-permissions", "ann", "topic-permissions/%2F/ann", `{"exchange":"amq.topic","write":"","read":"%d"}`},
		{"policies", "short", "policies/%2F/short", `{"pattern":"^none$","definition":{"max-length":%d}}`},
		{"operator-policies", "short", "operator-policies/%2F/short", `{"pattern":"^none$","definition":{"max-length":%d}}`},
		{"limits", "max-queues", "vhost-limits/%2F/max-queues", `{"value":%d}`},
		{"limits", "max-channels", "user-limits/ann/max-channels", `{"value":%d}`},
		{"shovels", "archive", "parameters/shovel/%2F/archive", shovel},
		{"federation", "west", "parameters/federation-upstream/%2F/west", `{"value":{"uri":"amqp://","prefetch-count":%d}}`},
	} {
		o.scene.put("/api/"+x.path, fmt.Sprintf(x.body, 100))
		o.visit("problems") // so that the list is loaded again
		o.visit(x.place)
		o.press(x.row, "Edit")
		o.submit()
		o.visit("problems")
		o.visit(x.place)
		o.press(x.row, "Edit")
		o.scene.put("/api/"+x.path, fmt.Sprintf(x.body, 200))
		o.keepsDefinitions("changed since you opened")
	}
	o.visit("cluster")
	o.press("", "Rename cluster")
	o.scene.put("/api/cluster-name", `{"name":"theirs"}`)
	o.keepsDefinitions("changed since you opened")

	for _, x := range [][]string{
		{"permissions", "Set permissions", "user", "ann"},
		{"topic-permissions", "Set topic permissions", "user", "ann"},
		{"limits", "Set vhost limit", "name", "max-queues", "value", "1"},
		{"limits", "Set user limit", "user", "ann", "name", "max-channels", "value", "1"},
	} {
		o.visit(x[0])
		o.press("", x[1])
		o.fill(x[2:]...)
		o.keepsDefinitions("already exists")
	}

	o.visit("users")
	o.press("(you)", "Edit")
	o.do(chromedp.Click(chromedp.CSS(`dialog[open] [value=administrator]`)))
	o.keepsDefinitions("no administrator who can log in")

	o.do(chromedp.Click(chromedp.CSS(`.bottom input`))) // no refresh may remove the row, and the dialog with it
	o.visit("problems")
	o.visit("users")
	o.press("tagged", "Edit")
	o.scene.call("DELETE", "/api/users/tagged", "")
	o.fill("password", "new")
	o.keepsDefinitions("deleted since you opened")
}

// keepsDefinitions checks that the open dialog is refused, and changes nothing.
func (o *operator) keepsDefinitions(refusal string) {
	o.t.Helper()
	before := o.scene.call("GET", "/api/definitions", "")
	o.refused(refusal)
	if after := o.scene.call("GET", "/api/definitions", ""); after != before {
		o.t.Errorf("a refused dialog has changed\n%s\nto\n%s", before, after)
	}
	o.cancel()
}

func TestThePageOffersOnlyWhatTheUserCanUse(t *testing.T) {
	t.Parallel()
	o := operate(t, nil)
	o.scene.put("/api/vhosts/shop", "")
	o.scene.put("/api/users/manager", `{"password":"p","tags":"management"}`)
	for _, vhost := range []string{"%2F", "shop"} {
		o.scene.put("/api/permissions/"+vhost+"/manager", `{"configure":".*","write":".*","read":".*"}`)
	}
	ch := o.scene.connect("owner", nil)
	if _, err := ch.QueueDeclare("replies", false, false, true, false, amqp.Table{}); err != nil {
		t.Fatal(err)
	}
	if err := ch.Qos(1, 0, false); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Consume("replies", "listener", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	o.scene.publish(ch, "replies", 2)
	o.follow("Log out")
	o.logIn("manager", "p")
	o.shows("Log out")
	o.visit("connections")
	o.shows("You have no connections")
	o.visit("queues/%2F/replies")
	o.shows("listener", "1 message")
	const controls = `[...document.querySelectorAll("main button:not(.link), main a[href*=connections]")].map((x) => x.innerText).join()`
	if got := ask(o.tab, chromedp.Evaluate[string](controls)); got != "Publish message" {
		t.Errorf("another user's exclusive queue offers: %s", got)
	}

	o.visit("queues?name=repl")
	o.do(chromedp.SendKeys(chromedp.CSS(`.choice select`), "s"))
	o.shows("No queue matches “repl”")
	if hash := ask(o.tab, chromedp.Evaluate[string](`location.hash`)); !strings.HasSuffix(hash, "shop?name=repl") {
		t.Errorf("choosing a vhost leads to %s", hash)
	}
}
