package page

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/understudy-mq/understudy/interop/internal/browser"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// timeout limits each wait for the page. It is generous, because the host may be busy with other
// work.
const timeout = harness.Timeout

// tab is a page in a browser of its own.
type tab struct {
	t   testing.TB
	ctx context.Context

	mu         sync.Mutex
	complaints []string
}

// open opens a page in a new browser. Any error that the browser reports fails the test when it
// ends.
func open(t testing.TB, address string) *tab {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatalf("%v: make interop CLIENT=page fetches it", err)
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program), chromedp.WindowSize(1280, 900), chromedp.WSURLReadTimeout(timeout),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 127.0.0.2"), browser.Sandbox())
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	b := &tab{t: t}
	var closeTab context.CancelFunc
	b.ctx, closeTab = chromedp.NewContext(allocator, chromedp.WithListener(b.listen))
	t.Cleanup(func() {
		closeTab()
		stop()
		for _, c := range b.forgive() {
			t.Errorf("the browser says: %s", c)
		}
	})
	if _, err := chromedp.Call(b.ctx, log.Enable, cdp.Empty{}); err != nil { // starts the browser, which ends with this context
		t.Fatal(err)
	}
	b.do(chromedp.Navigate(address))
	return b
}

// listen records the errors that the browser reports. It ignores failed HTTP requests, which the
// page must handle.
func (b *tab) listen(event any) {
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		b.complain(fmt.Sprintf("exception: %s %+v", e.ExceptionDetails.Text, e.ExceptionDetails.Exception))
	case *runtime.EventConsoleAPICalled:
		if e.Type == runtime.ConsoleAPICalledTypeError || e.Type == runtime.ConsoleAPICalledTypeWarning {
			b.complain(fmt.Sprintf("%s: %+v", e.Type, *e.Args[0]))
		}
	case *log.EventEntryAdded:
		if e.Entry.Level == log.EntryLevelError && e.Entry.Source != log.EntrySourceNetwork {
			b.complain(fmt.Sprintf("%s: %s", e.Entry.Source, e.Entry.Text))
		}
	case *page.EventJavascriptDialogOpening:
		b.complain("dialog: " + e.Message)
		go func() {
			_, _ = chromedp.Call(b.ctx, page.HandleJavaScriptDialog, page.HandleJavaScriptDialogParams{Accept: true})
		}()
	}
}

func (b *tab) complain(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.complaints = append(b.complaints, text)
}

// forgive returns the recorded browser errors and clears them, for tests that expect some.
func (b *tab) forgive() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	was := b.complaints
	b.complaints = nil
	return was
}

// do runs actions, and fails the test with what the page shows if they cannot be done in time.
func (b *tab) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ask(b, chromedp.Steps(actions...))
}

// ask runs one browser action, and returns its result. A timeout fails the test.
func ask[T any](b *tab, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()
	answer, err := chromedp.Run(ctx, action)
	if err != nil {
		b.t.Fatalf("%v; the page shows:\n%s", err, b.text())
	}
	return answer
}

// text is what the page shows.
func (b *tab) text() string {
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string](`document.body.innerText`))
	if err != nil {
		return err.Error()
	}
	return text
}

// shows waits until the page shows all the texts.
func (b *tab) shows(texts ...string) {
	b.t.Helper()
	b.await(strings.Join(texts, ", "), func() bool {
		shown := b.text()
		for _, text := range texts {
			if !strings.Contains(shown, text) {
				return false
			}
		}
		return true
	})
}

// await waits until something holds.
func (b *tab) await(what string, holds func() bool) {
	b.t.Helper()
	err := harness.Await(timeout, func(context.Context) error {
		if !holds() {
			return errors.New(what)
		}
		return nil
	})
	if err != nil {
		b.t.Fatalf("%v; the page shows:\n%s", err, b.text())
	}
}

// follow clicks the link or button with the text. It ignores those in closed dialogs.
func (b *tab) follow(text string) {
	b.t.Helper()
	b.do(chromedp.Click(fmt.Sprintf(
		`//*[self::a or self::button or self::summary][not(ancestor::dialog[not(@open)])][contains(normalize-space(.), %q)]`, text), chromedp.NodeVisible))
}

// visit navigates to a route of the web UI, such as queues/%2F/orders.
func (b *tab) visit(place string) {
	b.t.Helper()
	// The second animation frame comes after the web UI has rendered the new route.
	const script = `location.hash = %q; new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(true))))`
	ask(b, chromedp.Evaluate[bool](fmt.Sprintf(script, "#/"+place), chromedp.EvalAwaitPromise))
}

// logIn logs in where the page asks for it.
func (b *tab) logIn(user, password string) {
	b.t.Helper()
	b.do(chromedp.WaitVisible(chromedp.CSS(`input[name=username]`)),
		chromedp.SetValue(chromedp.CSS(`input[name=username]`), user),
		chromedp.SendKeys(chromedp.CSS(`input[name=password]`), password+kb.Enter))
}

// appearance is a way to display the page: a colour scheme and a window size.
type appearance struct {
	name  string
	dark  bool
	width int64
}

var appearances = []appearance{{"light", false, 1280}, {"dark", true, 1280}, {"narrow", false, 360}}

func (b *tab) as(l appearance) {
	b.t.Helper()
	scheme := "light"
	if l.dark {
		scheme = "dark"
	}
	b.do(func(ctx context.Context, t *chromedp.Target) (none chromedp.Void, err error) {
		_, err = cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return none, err
	}, chromedp.EmulateViewport(l.width, 900))
}
