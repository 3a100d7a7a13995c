package simulation

import (
	"net/http"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/testing/load"
)

// shovelled are producers in one vhost, and their consumer in another.
type shovelled struct{ source, destination *Traffic }

// Shovel is the workload whose messages pass through a shovel, which must deliver them once and in
// order.
func Shovel(w *World) Clients {
	const queue = "orders"
	from := addVhost(w, "outbox", placementRule{}, api.NewVhost{})
	to := addVhost(w, "inbox", placementRule{}, api.NewVhost{})
	s := shovelled{
		source:      startTrafficIn(w, from, lightOptions(w, "shovel's producers", load.Queue{Name: queue, Producers: 2})),
		destination: startTrafficIn(w, to, lightOptions(w, "shovel's consumer", load.Queue{Name: queue, Consumers: 1})),
	}
	shovel := map[string]any{
		"src-uri": "amqp:///" + from.Name, "src-queue": queue, "dest-uri": "amqp:///" + to.Name, "dest-queue": queue, "reconnect-delay": 1,
	}
	add := request(http.MethodPut, "/api/parameters/shovel/"+from.Name+"/orders", map[string]any{"value": shovel})
	operate(w, w.Random("shovel"), "add a shovel", anyNode(w), add)()
	return s
}

// Groups returns the data groups that these clients need, or nil for all.
func (s shovelled) Groups() []uint64 { return slices.Concat(s.source.Groups(), s.destination.Groups()) }

// AwaitProgress implements Clients.
func (s shovelled) AwaitProgress() { s.source.awaitProgress(s.destination.History.Delivered) }

// Finish implements Clients.
func (s shovelled) Finish() {
	s.source.StopProducers()
	s.destination.History.Producers = s.source.History.Producers
	s.destination.forwarded = true
	s.destination.Finish()
}
