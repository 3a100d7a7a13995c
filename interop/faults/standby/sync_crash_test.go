package standby

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// siteDelay is the latency of each direction between the two sites.
const siteDelay = 50 * time.Millisecond

// receipts records what the consumers and stream readers of a round received.
type receipts struct {
	mu       sync.Mutex
	times    map[string]int   // deliveries from the queue, by message id
	offsets  map[string]int64 // stream offsets, by message id
	by       map[string]int   // receipts, by client and site
	promoted map[string]bool  // ids that the promoted cluster's stream has
	again    int              // deliveries that were marked as redelivered
	faults   []string
}

func (r *receipts) delivered(who string, at place, id string, redelivered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.by[site(who, at.source)]++
	r.times[id]++
	if redelivered {
		r.again++
	} else if r.times[id] > 1 {
		r.faults = append(r.faults, fmt.Sprintf("%s got %s again without redelivered", who, id))
	}
}

func (r *receipts) read(who string, at place, id string, offset int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.by[site(who, at.source)]++
	if first, seen := r.offsets[id]; seen && first != offset {
		r.faults = append(r.faults, fmt.Sprintf("%s read %s at offset %d, which was at %d", who, id, offset, first))
	}
	r.offsets[id] = offset
	if !at.source {
		r.promoted[id] = true
	}
}

func site(who string, source bool) string {
	if source {
		return who + " at the source"
	}
	return who + " at the promoted cluster"
}

// busy returns nil once every client has received messages at a site.
func (r *receipts) busy(clients map[string]func(context.Context, string), source bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for who := range clients {
		if r.by[site(who, source)] < 10 {
			return fmt.Errorf("%s has received %d messages", site(who, source), r.by[site(who, source)])
		}
	}
	return nil
}

// complete returns nil once every confirmed message was delivered and read at the promoted cluster.
func (r *receipts) complete(h *history) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, m := range h.messages {
		if !m.confirmed.IsZero() && (r.times[id] == 0 || !r.promoted[id]) {
			return fmt.Errorf("%s was confirmed; deliveries: %d, in the stream: %v", id, r.times[id], r.promoted[id])
		}
	}
	return nil
}

// consume091 consumes the queue, or reads the stream, over AMQP 0-9-1 in a named session.
func (r *receipts) consume091(places []place, queue string) func(context.Context, string) {
	return func(ctx context.Context, who string) {
		c := client{places: places, vhost: "/", session: who}
		c.visit(ctx, func(a attached) {
			defer context.AfterFunc(ctx, func() { drop(a.conn) })()
			var arguments amqp.Table
			if queue == journal {
				arguments = amqp.Table{"x-stream-offset": "first"}
			}
			if a.Qos(prefetch, 0, false) != nil {
				return
			}
			in, err := a.Consume(queue, queue, false, false, false, false, arguments)
			if err != nil {
				return
			}
			for d := range in {
				if offset, ok := d.Headers["x-stream-offset"].(int64); ok {
					r.read(who, a.at, d.MessageId, offset)
				} else {
					r.delivered(who, a.at, d.MessageId, d.Redelivered)
				}
				_ = d.Ack(false) // a broken connection ends the deliveries
			}
		})
	}
}

// consume10 consumes the queue, or reads the stream, over AMQP 1.0, without a named session.
func (r *receipts) consume10(places []place, queue string) func(context.Context, string) {
	return func(ctx context.Context, who string) {
		for i := len(places)/2 - 1; ctx.Err() == nil; i++ {
			at := places[i%len(places)]
			conn, in, err := receiver10(ctx, at.address, queue, queue == journal)
			if err != nil {
				time.Sleep(20 * time.Millisecond)
				continue
			}
			for m, err := in.Receive(ctx, nil); err == nil; m, err = in.Receive(ctx, nil) {
				id := fmt.Sprint(m.Properties.MessageID)
				if offset, ok := m.Annotations["x-stream-offset"].(int64); ok {
					r.read(who, at, id, offset)
				} else {
					r.delivered(who, at, id, m.Header == nil || !m.Header.FirstAcquirer)
				}
				_ = in.AcceptMessage(ctx, m) // a broken connection ends the deliveries
			}
			_ = conn.Close()
		}
	}
}

// go test ./interop/faults/standby -run WithSyncACrash -parallel 3 -v -args -long [-runs=N]
// [-seed=S]
func TestWithSyncACrashPromotionRepeatsNoMessageUnmarked(t *testing.T) {
	t.Parallel()
	rounds, size := 1, 1
	if *long {
		rounds = 3
		size = nodes
	}
	if *runs > 0 {
		rounds = *runs
	}
	for i := range uint64(rounds) {
		s := max(*seed, 1) + i
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) {
			t.Parallel()
			crashWithSync(t, size, rand.New(rand.NewPCG(s, 0)))
		})
	}
}

func crashWithSync(t *testing.T, size int, rng *rand.Rand) {
	p := harness.StartPair(t, harness.PairOptions{Nodes: size, Args: []string{"--groups", "1"}})
	var places []place
	for _, c := range []*harness.Cluster{p.Source, p.Standby} {
		for _, n := range c.Members() {
			places = append(places, place{n.AMQP, n.ID, c == p.Source})
		}
	}
	ch := openChannel(t, p.Source.Node(1), "/")
	declare(t, ch, "quorum", string(work))
	declare(t, ch, "stream", journal)
	must(t, p.RequireSync(t.Context(), "block"))
	p.DelayLinks(siteDelay)

	h := &history{messages: map[string]*message{}}
	r := &receipts{times: map[string]int{}, offsets: map[string]int64{}, by: map[string]int{}, promoted: map[string]bool{}}
	clients := map[string]func(context.Context, string){
		"0-9-1 consumer": r.consume091(places, string(work)), "0-9-1 reader": r.consume091(places, journal),
		"1.0 consumer": r.consume10(places, string(work)), "1.0 reader": r.consume10(places, journal),
	}
	var publishers, consumers sync.WaitGroup
	consuming, stopConsuming := context.WithCancel(t.Context())
	publishing, stopPublishing := context.WithCancel(consuming)
	defer func() {
		stopConsuming()
		consumers.Wait()
	}()
	defer stopPublishing()
	for who, run := range clients {
		consumers.Go(func() { run(consuming, who) })
	}
	for i := range 2 {
		x := &publisher{
			client: client{places: places, vhost: "/", session: fmt.Sprint("publisher-", i), at: rng.IntN(size)},
			h:      h, rate: 150, write: func(int) letter { return letter{route: work, key: string(work)} },
		}
		publishers.Go(func() { x.run(publishing) })
	}

	until(t, "all clients work at the source", func(context.Context) error { return r.busy(clients, true) })
	time.Sleep(time.Duration(rng.IntN(500)) * time.Millisecond) // crash at a random moment
	p.CutLinks()                                                // data in transit is lost with the site
	p.Source.KillAll()
	_, err := p.Standby.Node(1+rng.IntN(size)).Promote(t.Context(), "promote")
	must(t, err)
	until(t, "all clients work at the promoted cluster", func(context.Context) error { return r.busy(clients, false) })
	stopPublishing()
	publishers.Wait()
	until(t, "nothing is lost", func(context.Context) error { return r.complete(h) })
	stopConsuming()
	consumers.Wait()

	repeated := 0
	for _, m := range h.messages {
		repeated += m.again
	}
	t.Logf("%d confirmed, %d published again, %d redelivered, %d faults", h.confirms(), repeated, r.again, len(r.faults))
	if len(r.faults) > 0 {
		t.Errorf("%d faults, the first: %s", len(r.faults), r.faults[0])
	}
}
