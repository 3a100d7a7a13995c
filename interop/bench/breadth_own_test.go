package bench

import (
	"fmt"
	"net/http"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// ownFeatures are those that RabbitMQ lacks. An erasure covers all of the node's files, so it comes first.
var ownFeatures = []feature{{"erase", timeErase}, {"audit", timeAudit}, {"positions", timePositions}, {"budgets", timeBudgets}}

func timeErase(x *trial, size int) {
	n, ch := amount(11_000)*size, x.confirming(x.channel())
	x.declare(ch, "q", quorum)
	x.fill(ch, "q", n)
	x.take("q", n/2, nil, acknowledge)
	x.step("erase, for each message in the log", n, func() {
		x.call(http.MethodPost, "erasure", nil)
		x.awaitAnswer(http.MethodGet, "erasure", nil, `"state":"done"`)
	})
}

func timeAudit(x *trial, size int) {
	x.declare(x.channel(), "q", nil)
	n, early := amount(600)*size, time.Now()
	x.repeat("purge an empty queue, with its record", n, func(i int) {
		x.call(http.MethodDelete, "queues/"+x.vhost+"/q/contents", nil)
		if i == n/10 {
			early = time.Now()
		}
	})
	x.get("read the last 40 audit records", "audit?count=40", 100)
	x.get("read 40 early audit records", fmt.Sprint("audit?count=40&before=", early.UnixMilli()), 100)
}

func timePositions(x *trial, size int) {
	n, ch, path := amount(60)*size, x.confirming(x.channel()), "queues/"+x.vhost+"/s/positions"
	x.declare(ch, "s", amqp.Table{"x-queue-type": "stream"})
	x.fill(ch, "s", 70*n)
	x.repeat("set a stream position", n, func(i int) { x.call(http.MethodPut, fmt.Sprint(path, "/reader", i), object{"offset": 70 * i}) })
	x.get(ofAll+"list the stream positions", path, 100)
	x.repeat("connect, and read one message at a position", amount(60), func(i int) {
		x.take("s", 1, amqp.Table{"x-stream-consumer-name": fmt.Sprint("reader", i)}, acknowledge)
	})
}

// timeBudgets times one vhost among many that have limits.
func timeBudgets(x *trial, size int) {
	vhosts := []string{x.vhost}
	for i := range amount(40) * size {
		vhosts = append(vhosts, fmt.Sprint(x.vhost, "-", i))
		x.addVhost(vhosts[i+1])
	}
	x.repeat("set two limits of a vhost", len(vhosts), func(i int) {
		x.call(http.MethodPut, "vhost-limits/"+vhosts[i]+"/max-bytes", object{"value": 90 << 20})
		x.call(http.MethodPut, "vhost-limits/"+vhosts[i]+"/max-publish-rate", object{"value": 900_000})
	})
	n, ch := amount(40_000), x.confirming(x.channel())
	x.declare(ch, "q", quorum)
	x.step("publish within a budget", n, func() { x.fill(ch, "q", n) })
	x.idle("idle for a second with budgets")
}
