package simulation

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/diskfault"
)

// addDeadLetters stores messages that reach the stream only when they have expired in another queue.
func (s *stock) addDeadLetters(at *Node, messages int, ttl time.Duration) {
	c := at.openClient("")
	defer hangUp(c.conn)
	_, err := c.QueueDeclare("delay", true, false, false, false, amqp.Table{
		"x-message-ttl": ttl.Milliseconds(), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "stream",
	})
	s.world.Must("declare the queue", err)
	for range messages {
		c.store("delay", stockBody(s.count))
		c.store("quorum", stockBody(s.count))
		s.count++
	}
}

// Dead letters and publishes reach the stream while every node lacks files.
func TestWritesDuringADiskFaultSurviveItsEnd(t *testing.T) {
	Run(t, 3, func(w *World) {
		const ttl = 10 * time.Second
		random := w.Random("writes during a fault")
		s := newStock(w, Pick(random, []int{1, 1, 3}), false, false).fill()
		first := s.Nodes[0]
		source := withoutBody(s.count)
		s.addDeadLetters(first, 15, ttl)
		time.Sleep(time.Second)
		stopAll(s.Nodes...)
		if random.IntN(2) == 0 { // after a crash, the dead letters are written again
			s.Start()
			time.Sleep(2 * ttl)
			endAll(s.Nodes, random)
		}
		tail := withoutNewest(dataDirs[2], "0000000000000000*")
		fault := []undoableFault{source, tail, together(source, tail)}[w.seed%3]
		var undo []func()
		for _, n := range s.Nodes {
			undo = append(undo, fault(n))
		}
		for range 1 + random.IntN(2) {
			s.Start()
			time.Sleep(2 * ttl)
			s.add(first, 3)
			endAll(s.Nodes, random)
		}
		for _, undo := range undo {
			undo()
		}
		s.Start()
		s.awaitAll(s.Nodes...)
	})
}

func TestAMajorityWithoutLogAndStoreFoundsNoOtherCluster(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := newStock(w, 3, false, false).fill()
		stopAll(s.Nodes...)
		var undo []func()
		for _, n := range s.Nodes[:2] {
			current := n.disk.Restart()
			undo = append(undo, func() { n.replaceDirs(dataDirs[:2], current) })
			for _, dir := range dataDirs[:2] {
				_, err := diskfault.Hide(n.disk, dir)
				w.Must("remove "+dir, err)
			}
		}
		for _, nodes := range [][]*Node{s.Nodes[:2], s.Nodes[:2], s.Nodes} {
			for _, n := range nodes {
				n.Start()
			}
			time.Sleep(time.Minute)
			stopAll(nodes...)
		}
		for _, undo := range undo {
			undo()
		}
		s.Start()
		s.awaitAll(s.Nodes...)
	})
}
