//go:build interop

package page

import (
	"flag"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var screenshot = flag.String("screenshot", "", "write the manual's screenshot to this file, after four minutes of traffic")

// TestABusyPrimaryShowsItsStandbyAndIsHealthy also sets up the page that `make screenshot`
// captures.
func TestABusyPrimaryShowsItsStandbyAndIsHealthy(t *testing.T) {
	pair := harness.StartPair(t, harness.PairOptions{Nodes: 3})
	node := pair.Source.Node(1)
	s := &scene{t, node}
	s.put("/api/cluster-name", `{"name":"prod-eu"}`)
	s.put("/api/users/admin", `{"password":"p","tags":"administrator"}`)
	s.put("/api/permissions/%2F/admin", `{"configure":".*","write":".*","read":".*"}`)
	if _, err := node.Do(t.Context(), "DELETE", "/api/users/guest", nil); err != nil {
		t.Fatal(err)
	}
	for i, queue := range []string{"orders", "payments", "invoices", "emails", "shipments", "search-index"} {
		workOn(t, strings.Replace(pair.Source.Node(1+i%3).URL(), "guest:guest", "admin:p", 1), queue, float64(i))
	}
	if *screenshot != "" {
		time.Sleep(4 * time.Minute) // the charts need some history
	}
	b := open(t, "http://"+node.Admin)
	b.logIn("admin", "p")
	b.do(chromedp.EmulateViewport(1280, 790), chromedp.Evaluate[chromedp.Void](`document.documentElement.style.scrollbarGutter = "auto"`))
	b.shows("All is well", "Tolerates 1 node failure", "replicating", "prod-eu", "delivered", "MiB")
	if *screenshot != "" {
		if err := os.WriteFile(*screenshot, ask(b, chromedp.CaptureScreenshot()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// workOn publishes to a queue in slow waves, and consumes at a rate that the peaks exceed.
func workOn(t *testing.T, url, queue string, phase float64) {
	t.Helper()
	channel := func() *amqp.Channel {
		conn, err := amqp.Dial(url)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		return ch
	}
	in, out := channel(), channel()
	if _, err := in.QueueDeclare(queue, true, false, false, false, nil); err != nil || out.Qos(50, 0, false) != nil {
		t.Fatalf("cannot set up %s: %v", queue, err)
	}
	deliveries, err := out.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		start := time.Now()
		for ; t.Context().Err() == nil; time.Sleep(250 * time.Millisecond) {
			at := time.Since(start).Seconds()
			for range int(30 + 11*math.Sin(at/14+phase/5) + 5*math.Sin(at/5+phase)) {
				// Publishing fails when the test ends.
				_ = in.PublishWithContext(t.Context(), "", queue, false, false, amqp.Publishing{Body: make([]byte, 400)})
			}
			for range 36 {
				select {
				case d := <-deliveries:
					_ = d.Ack(false)
				case <-time.After(time.Millisecond):
				}
			}
		}
	}()
}
