package simulation

import (
	"math/rand/v2"
	"time"
)

// shortage is a lack of memory or disk space that raises an alarm, but makes no call fail.
type shortage struct {
	resource string
	until    time.Duration // of World.elapsed
}

func (n *Node) isLowOn(resource string) bool {
	s := n.shortage.Load()
	return s != nil && s.resource == resource && n.world.elapsed() < s.until
}

// RaiseAlarm is the fault in which one node or a whole site blocks its publishers. The alarm outlasts
// restarts, and ends by itself before the clients have to make progress.
func RaiseAlarm(w *World, random *rand.Rand) (end func()) {
	nodes := w.Target().Nodes
	if random.IntN(2) == 0 {
		nodes = []*Node{Pick(random, nodes)}
	}
	duration := Between(random, time.Second, noticeTime)
	s := &shortage{resource: Pick(random, []string{"memory", "disk"}), until: w.elapsed() + duration}
	w.Eventf("%v have a %s alarm for %v", Names(nodes), s.resource, duration)
	for _, n := range nodes {
		n.shortage.Store(s)
	}
	return nothing
}
