package core_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// interop/differential/testdata/hashing.txt pins the mappings themselves to those of RabbitMQ.

// mappingOf returns the queue that each of some keys reaches from each exchange.
func mappingOf(t *testing.T, d *coretest.Driver, vhost string, exchanges []string) string {
	var text strings.Builder
	for _, exchange := range exchanges {
		for k := range 40 {
			x, err := d.Machine.Explain(vhost, coretest.Record(exchange, fmt.Sprint("user-", k), nil, ""))
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprint(&text, x.Queues)
		}
		fmt.Fprintln(&text, exchange)
	}
	return text.String()
}

// bindAtRandom declares hashing exchanges of both types, and changes their bindings and queues.
func bindAtRandom(d *coretest.Driver, r *rand.Rand, consistent, modulus string) {
	d.Batch(1, &entry.ExchangeDeclare{Ref: ref, Name: consistent, Type: "x-consistent-hash"},
		&entry.ExchangeDeclare{Ref: ref, Name: modulus, Type: "x-modulus-hash"})
	for range 30 {
		queue := fmt.Sprint("q", r.IntN(8))
		b := entry.Binding{Ref: ref, Source: oneOf(r, consistent, modulus), Destination: queue, Key: oneOf(r, "1", "1", "3")}
		bind := &entry.QueueBind{Binding: b}
		d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: queue, Durable: true},
			oneOf[entry.Command](r, bind, bind, bind, bind, &entry.QueueUnbind{Binding: b}, &entry.QueueDelete{Ref: ref, Name: queue}))
	}
}

func TestHashingExchangesKeepTheirMappingsInEveryCopy(t *testing.T) {
	exchanges := []string{"old-consistent", "old-modulus", "new-consistent", "new-modulus"}
	for seed := range uint64(5) {
		r, d := rand.New(rand.NewPCG(seed, 0)), coretest.NewReleased(t)
		d.Audit = (*core.Machine).Audit
		d.Control(&entry.LevelRaise{Level: 4}, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
		d.Batch(1, &entry.Attach{Vhost: "/", User: "u"}, &entry.ChannelOpen{Ref: ref})
		bindAtRandom(d, r, exchanges[0], exchanges[1])
		want := mappingOf(t, d, "/", exchanges[:2])
		expect := func(after string, d *coretest.Driver, vhost string, exchanges []string) {
			if got := mappingOf(t, d, vhost, exchanges); got != want || !strings.Contains(got, "[q") {
				t.Fatalf("seed %d, after %s:\n%s\nwant\n%s", seed, after, got, want)
			}
		}
		d.Control(&entry.LevelRaise{Level: entry.Level})
		d.Batch(1, &entry.ExchangeDeclare{Ref: ref, Name: exchanges[0], Type: "x-consistent-hash"})
		expect("an upgrade", d, "/", exchanges[:2])

		bindAtRandom(d, r, exchanges[2], exchanges[3])
		want = mappingOf(t, d, "/", exchanges)
		d.Restart()
		expect("a restart", d, "/", exchanges)
		d.Promote()
		expect("a promotion", d, "/", exchanges)

		restored := restoreTarget(t, d.Stamp)
		restoreInto(restored, salvaged(t, d, &core.Salvage{}), r)
		restored.Restart()
		expect("a restore", restored, "copy", exchanges)

		moved := coretest.New(t)
		if obstacle := relocate(d, moved, oneOf(r, "", entry.FragmentsIn(1, 2))); obstacle != "" {
			t.Fatal(obstacle)
		}
		moved.Restart()
		expect("a move", moved, "/", exchanges)
	}
}

// A file of definitions may ask for any position.
func TestAnUnsuitablePositionTakesNoKeysFromABinding(t *testing.T) {
	d := restoreTarget(t, 1000)
	d.Control(&entry.VhostCreate{ID: "v1", Name: "/"})
	d.Batch(1, &entry.Attach{Vhost: "/", User: "u"}, &entry.ChannelOpen{Ref: ref},
		&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: "x-consistent-hash"})
	for queue, b := range map[string]entry.Binding{
		"rendezvous": {Hashing: entry.HashingByName, Position: 1 << 63},
		"first":      {Hashing: entry.HashingRabbitMQ, Position: 1 << 40},
		"same":       {Hashing: entry.HashingRabbitMQ, Position: 1 << 40},
	} {
		b.Ref = ref
		b.Source = "x"
		b.Destination = queue
		b.Key = "1"
		d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: queue}, &entry.QueueBind{Binding: b})
	}
	got := mappingOf(t, d, "/", []string{"x"})
	d.Restart()
	for _, queue := range []string{"rendezvous", "first", "same"} {
		if !strings.Contains(got, queue) || mappingOf(t, d, "/", []string{"x"}) != got {
			t.Errorf("%s has no key, or a restart changes the mapping %s", queue, got)
		}
	}
}
