//go:build interop

package migration

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// BenchmarkForwarding brings a backlog from RabbitMQ to a consumer at Understudy, in turn by RabbitMQ's
// shovel and by a migration. Both have their default settings, and their start is part of the time.
func BenchmarkForwarding(b *testing.B) {
	const n = 100_000
	p := brokers{harness.StartRabbitMQ4(b, "rabbitmq_shovel"), harness.StartNode(b, harness.Options{})}.pair(b, "rate")
	p.declare(p.there, "jobs", "amq.direct", "job", nil)
	p.importDefinitions()
	seconds := func(start func()) float64 {
		p.fill(p.there, "job", n)
		begun := time.Now()
		start()
		if different := p.take(p.here, "jobs", n); different != n {
			b.Fatalf("%d of %d messages have arrived", different, n)
		}
		return time.Since(begun).Seconds()
	}
	const path = "/api/parameters/shovel/rate/jobs"
	definition := fmt.Sprintf(`{"value":{"src-uri":"amqp:///rate","src-queue":"jobs","dest-uri":%q,"dest-queue":"jobs"}}`, p.here)
	var shovel, migration float64
	for b.Loop() {
		shovel += seconds(func() { p.askRabbitMQ("PUT", path, definition) })
		p.askRabbitMQ("DELETE", path, "")
		p.askRabbitMQ("DELETE", "/api/queues/rate/jobs/contents", "") // a deleted shovel leaves duplicates
		migration += seconds(func() { p.migrate("start") })
		p.migrate("stop")
	}
	b.ReportMetric(float64(n*b.N)/shovel, "shovel-msgs/s")
	b.ReportMetric(float64(n*b.N)/migration, "migration-msgs/s")
}
