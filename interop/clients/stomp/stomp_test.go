//go:build interop

package stomp

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/programs"
)

// stompJS is the version of STOMP.js that is tested.
const stompJS = "7.5.0"

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func start(t *testing.T) (n *harness.Node, port string) {
	n = harness.Start(t, harness.Options{FrontEnds: true, Args: []string{"--mqtt=off", "--web-mqtt=off"}}).Node(1)
	_, port, _ = net.SplitHostPort(n.STOMP)
	return n, port
}

func TestEveryVersionWithStompPy(t *testing.T) {
	client := programs.StompPy(t)
	_, port := start(t)
	for _, version := range []string{"1.0", "1.1", "1.2"} {
		p := client.Start(t, nil, "basics", port, version)
		p.Says("grüße a:b", "answer /temp-queue/answers", "3 /topic/prices.tea", "last false")
		p.Ends()
	}
}

func TestSpringsRelayServesUsersBeforeAndAfterARestart(t *testing.T) {
	client := programs.Java(t)
	n, port := start(t)
	p := client.Start(t, nil, "relay", port)
	p.Says("CONNECTED", "RECEIPT", "first", "RECEIPT", "Connection to broker closed.")
	n.Kill9()
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	p.Says("CONNECTED", "RECEIPT", "second", "RECEIPT", "Connection to broker closed.")
	p.Ends()
}

func TestStompJSInChromium(t *testing.T) {
	modules := programs.NodeModules(t, "stompjs-"+stompJS, "@stomp/stompjs@"+stompJS)
	n, _ := start(t)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		file := "programs/page.html"
		if r.URL.Path == "/stomp.js" {
			file = filepath.Join(modules, "node_modules/@stomp/stompjs/bundles/stomp.umd.js")
		}
		http.ServeFile(w, r, file)
	}))
	t.Cleanup(site.Close)
	tab := openTab(t)
	if _, err := chromedp.Run(tab, chromedp.Navigate(site.URL)); err != nil {
		t.Fatal(err)
	}
	got, err := chromedp.Run(tab, chromedp.Evaluate[string](`converse("ws://`+n.WebSTOMP+`/ws")`, chromedp.EvalAwaitPromise))
	if want := "grüße false\ngrüße true\n0,255,1 false\n400000 false"; got != want || err != nil {
		t.Errorf("the page has received %q (%v), want %q", got, err, want)
	}
}

func openTab(t *testing.T) context.Context {
	const timeout = 3 * time.Minute
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath("chromium"), chromedp.WSURLReadTimeout(timeout),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.*"),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0)) // Chromium's sandbox does not start as root
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(closeTab)
	return ctx
}
