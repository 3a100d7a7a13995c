//go:build interop

package stomp

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/browser"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// stompJS is the version of STOMP.js that is tested.
const stompJS = "7.5.0"

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func start(t *testing.T) (n *harness.Node, port string) {
	n = harness.Start(t, harness.Options{FrontEnds: true}).Node(1)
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

func TestStompPyConsumersShareMessageGroups(t *testing.T) {
	client := programs.StompPy(t)
	_, port := start(t)
	p := client.Start(t, nil, "groups", port)
	p.Says("a1 at first", "b1 at second", "a1 at second", "a2 at second")
	p.Ends()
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
	library := filepath.Join(modules, "node_modules/@stomp/stompjs/bundles/stomp.umd.js")
	got, err := browser.Evaluate(t, map[string]string{
		"/":         "programs/page.html",
		"/stomp.js": library,
	}, `converse("ws://`+n.WebSTOMP+`/ws")`)
	if want := "grüße false\ngrüße true\n0,255,1 false\n400000 false"; got != want || err != nil {
		t.Errorf("the page has received %q (%v), want %q", got, err, want)
	}
}

func TestStompPyPassesOverAStandby(t *testing.T) {
	client := programs.StompPy(t)
	pair := harness.StartPair(t, harness.PairOptions{Direct: true, FrontEnds: true})
	primary := pair.Source.Node(1).STOMP
	p := client.Start(t, nil, "addresses", pair.Standby.Node(1).STOMP, primary)
	p.Says("connected to " + primary)
	p.Ends()
}
