package simulation

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

// silenceMax is the time without progress after which a client tries the next node.
const silenceMax = 8 * time.Second

// clientVisit is one connection of a client.
type clientVisit struct {
	node     *Node
	random   *rand.Rand
	watchdog *time.Timer    // closes the socket
	readers  sync.WaitGroup // end once the socket is closed
	admitted bool           // the client has logged in
}

// startVisits runs a client, whose socket is closed when it returns. After a failure it tries the next node,
// and after errKilled the same one. It stays at a site that has admitted it, because two clients that wait at each
// node of a standby might never be connected at the same time.
func startVisits(w *World, name string, client func(context.Context, *clientVisit) error) (stop func()) {
	nodes, random := w.Nodes(), w.Random(name)
	return runUntilStopped(w, func(ctx context.Context) {
		for i := random.IntN(len(nodes)); ctx.Err() == nil; i++ {
			connected, disconnect := context.WithCancel(ctx)
			v := &clientVisit{node: nodes[i%len(nodes)], random: random, watchdog: time.AfterFunc(silenceMax, disconnect)}
			err := client(connected, v)
			v.watchdog.Stop()
			disconnect()
			v.readers.Wait()
			if errors.Is(err, errKilled) {
				i--
			} else if err == nil {
				time.Sleep(Between(random, 0, time.Second))
				i += random.IntN(len(nodes))
			}
			for v.admitted && nodes[(i+1)%len(nodes)].Site != v.node.Site {
				i++
			}
			time.Sleep(250 * time.Millisecond)
		}
	})
}
