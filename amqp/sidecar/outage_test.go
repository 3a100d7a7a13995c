package sidecar_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	client "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/internal/brokertest"
	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/internal/facts"
)

func TestAProgramObservesTheSameAsWithoutAFault(t *testing.T) {
	brokertest.Program091(7).Interrupt(t, 5*time.Millisecond)
	brokertest.Program091(1<<20).Interrupt(t, 29*time.Millisecond)
	brokertest.Program10(7).Interrupt(t, 11*time.Millisecond)
	brokertest.Program10(1<<20).Interrupt(t, time.Second)
}

// application is a connection through the sidecar.
type application struct {
	*client.Connection
	ch      *client.Channel
	closed  chan *client.Error
	blocked chan client.Blocking
	job     client.Delivery
}

// outage plays the words of a situation, and waits 30 seconds. Its result has what the applications have heard, the
// messages of the queue q at the last site, and the sidecar's counters.
type outage struct {
	*brokertest.Rig
	site           *brokertest.Site
	host, password string
	apps           []*application
	heard          []any
}

func (o *outage) connect() {
	var ch *client.Channel
	c, err := o.Connect(brokertest.Local, o.password)
	if err == nil {
		ch, err = c.Channel()
	}
	if err != nil {
		o.heard = append(o.heard, "refused:", err)
		return
	}
	a := &application{Connection: c, ch: ch}
	a.closed, a.blocked = c.NotifyClose(make(chan *client.Error, 1)), c.NotifyBlocked(make(chan client.Blocking, 9))
	o.apps = append(o.apps, a)
}

func (o *outage) do(word string, value facts.Value) {
	a := o.apps[len(o.apps)-1]
	var err error
	switch word {
	case "connect":
		o.connect()
	case "publish":
		err = a.ch.Publish("", "q", false, false, client.Publishing{Body: []byte(value)})
	case "flood": // with messages of 64 KiB that no queue takes
		for range value.Number() {
			err = a.ch.Publish("amq.direct", "", false, false, client.Publishing{Body: make([]byte, 64<<10)})
		}
	case "result": // to a queue that another client declares
		brokertest.Must(o.Channel(o.host).QueueDeclare("results", true, false, false, false, nil))
		err = a.ch.Publish("", "results", false, false, client.Publishing{})
	case "get":
		a.job, _, err = a.ch.Get("q", false)
	case "ack": // by the first application
		err = o.apps[0].job.Ack(false)
	case "close":
		err = a.Close()
	case "exit":
		_ = a.CloseDeadline(time.Now())
		a.closed = nil
	case "lag", "catch-up":
		o.site.Lag(word == "lag")
	case "crash":
		o.site.Crash()
	case "cut": // for so long
		time.AfterFunc(value.Duration(), o.Network.Partition([]string{"pod"}, []string{o.host}))
	case "promote": // its value says what the sidecar finds there
		o.site, o.host = o.site.Promote(), "two"
		heal := o.Network.Partition([]string{"pod"}, []string{"two"})
		o.site.Serve("two")
		if strings.Contains(string(value), "expired") {
			o.site.Expire()
		}
		if strings.Contains(string(value), "password") {
			o.do("password", "new")
		}
		heal()
	case "password":
		o.password = string(value)
		o.site.Password.Store(o.password)
	case "expire":
		o.site.Expire()
	case "replace": // by another deployment
		o.site, o.host = o.Found("second", "two"), "two"
	case "shutdown", "drain":
		ctx, cancel := context.WithTimeout(o.Context(), 20*time.Second)
		defer cancel()
		began := time.Now()
		err = map[string]func(context.Context) error{"shutdown": o.Sidecar.Shutdown, "drain": o.Sidecar.Drain}[word](ctx)
		o.heard = append(o.heard, time.Since(began).Round(time.Second))
	case "wait":
		time.Sleep(value.Duration())
	default:
		o.Fatalf("unknown word %q", word)
	}
	if err != nil {
		o.heard = append(o.heard, word+":", err)
	}
	time.Sleep(100 * time.Millisecond)
}

func (o *outage) result() string {
	time.Sleep(30 * time.Second)
	for i, a := range o.apps {
		for range len(a.blocked) {
			o.heard = append(o.heard, fmt.Sprintf("%d:blocked=%v", i+1, (<-a.blocked).Active))
		}
		if len(a.closed) > 0 {
			why := <-a.closed
			o.heard = append(o.heard, fmt.Sprintf("%d:closed(%s)", i+1, strings.TrimPrefix(why.Reason, "CONNECTION_FORCED - sidecar: ")))
		}
	}
	stats, queue := o.Sidecar.Stats(), ""
	for _, a := range o.apps {
		_ = a.CloseDeadline(time.Now().Add(time.Second)) // returns its job
	}
	if o.host != "" {
		ch := brokertest.Must(brokertest.Must(o.Connect(o.host, o.password)).Channel())
		for d, ok, _ := ch.Get("q", true); ok; d, ok, _ = ch.Get("q", true) {
			queue += string(d.Body)
		}
	}
	return facts.Result(facts.Result(o.heard...), "q="+queue, facts.If(stats.Discarded > 0, "discarded", stats.Discarded),
		facts.If(stats.BufferedBytes > 0, "buffers"), facts.If(stats.Waiting > 0, "waits"), facts.If(stats.Lost > 0, "lost", stats.Lost))
}

func check(t *testing.T, table facts.Table) {
	t.Helper()
	table.Check(t, func(situation string) (result string) {
		brokertest.Run(t, sidecar.Options{OutageTimeout: 2 * time.Minute, MemoryLimit: 1 << 20}, func(r *brokertest.Rig) {
			o := &outage{Rig: r, site: r.Primary, host: "one", password: "secret"}
			o.connect()
			for word, value := range facts.Words(situation) {
				o.do(word, value)
				o.host = facts.If(word != "crash", o.host)
			}
			result = o.result()
		})
		return result
	})
}

func TestAPromotionLosesNoPublish(t *testing.T) {
	check(t, facts.Table{
		"publish=a lag publish=b crash publish=c promote":                                        "q=abc",
		"lag connect publish=a crash promote":                                                    "q=a",
		"lag publish=a cut=1h promote publish=b":                                                 "q=ab",
		"publish=a lag publish=b close crash promote":                                            "q=ab",
		"publish=a lag publish=b exit crash promote":                                             "q=ab",
		"lag connect publish=a close connect publish=b close crash promote":                      "q=ab",
		"lag publish=a close":                                                                    "q=a buffers",
		"lag publish=a close wait=5s catch-up wait=5s lag connect publish=b close crash promote": "q=ab",
		"lag publish=a close password=new wait=5s crash promote=password wait=5s connect":        "q=a lost 1",
		"lag publish=a close wait=5s catch-up":                                                   "q=a",
		"lag publish=a close password=new wait=5s connect wait=5s catch-up":                      "q=a",

		// The session is lost, and a new one resends all that the standby may lack.
		"publish=a wait=2s lag publish=b wait=2s crash publish=c promote=expired": "1:closed(...session not found...) q=abc lost 1",
		"publish=a wait=2s lag publish=b close crash wait=61m promote=expired":    "q=ab lost 1",
		"lag publish=a crash promote=password":                                    "1:closed(...ACCESS_REFUSED...) q= buffers lost 1",
		"lag publish=a crash promote=password wait=20s connect":                   "1:closed(...ACCESS_REFUSED...) q=a lost 1",
		"lag publish=a close crash promote=password wait=20s connect":             "q=a lost 1",
	})
}

func TestAJobStaysIfAPromotionMayHaveLostItsResult(t *testing.T) {
	const worker, closed = "publish=j get connect wait=2s lag ", "1:closed(...results of its jobs) "
	check(t, facts.Table{
		worker + "publish=r ack crash promote":                "q=jr",
		worker + "publish=r close crash promote ack":          "q=r",
		worker + "result crash promote wait=2s":               closed + "2:closed(...) q=j discarded 1 lost 2",
		worker + "result crash ack promote":                   closed + "2:closed(...) q=j discarded 1 lost 2",
		worker + "result close crash ack promote":             closed + "q=j discarded 1 ...",
		worker + "catch-up publish=r crash ack promote":       "q=r",
		worker + "result close crash promote ack":             closed + "q=j discarded 1 ...",
		worker + "publish=r flood=20 close crash promote ack": closed + "q=j ...",
	})
}

func TestAnOutageLosesNoPublishUncounted(t *testing.T) {
	const expired = "1:closed(cannot resume: no node has served for 2m0s...) "
	const atRisk = "the primary has 1 publishes that its standby may lack..."
	const blocked = "1:blocked=true 1:blocked=false "
	check(t, facts.Table{
		"cut=10s publish=a":               "q=a",
		"cut=10s publish=a exit":          "q=a",
		"cut=25s publish=a":               blocked + "q=a",
		"password=new publish=a":          "q=a",
		"crash publish=a":                 "1:blocked=true q= buffers waits",
		"crash wait=2m":                   expired + "q= lost 1",
		"crash connect":                   "refused: ...no node has served for 2m0s..." + expired + "q= lost 1",
		"crash publish=a wait=2m promote": blocked + expired + "q=a lost 1",

		"publish=a wait=2s cut=40s publish=b wait=30s expire":         blocked + "1:closed(...session not found...) q=ab lost 1",
		"publish=a wait=2s crash publish=b replace wait=1m":           blocked + "1:closed(...another deployment...) q=b lost 1",
		"lag publish=a close crash replace wait=1m connect publish=b": "q=b buffers waits",
		"lag publish=a wait=2s crash publish=b replace wait=1m":       blocked + "1:closed(...another deployment...) q=b buffers...",

		"publish=a shutdown":                 "0s 1:closed(stopping) q=a",
		"publish=a drain":                    "15s 1:closed(stopping) q=a",
		"publish=a close drain":              "2s q=a",
		"cut=8s publish=a shutdown":          "...s 1:closed(stopping) q=a",
		"lag publish=a shutdown":             "5s shutdown: " + atRisk + " 1:closed(stopping) q=a",
		"lag publish=a close drain":          "20s drain: " + atRisk + " q=a",
		"crash publish=a publish=b shutdown": "20s shutdown: 1 connections were dropped...2 publishes were discarded... q= discarded 2",
	})
}
