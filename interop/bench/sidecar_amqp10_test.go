package bench

import (
	"crypto/rand"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// session10 opens a connection of AMQP 1.0, which lasts until the test ends.
func (c shapeClient) session10() *amqp.Session {
	conn, err := amqp.Dial(c.t.Context(), c.url, nil)
	must(c.t, err)
	c.t.Cleanup(func() { _ = conn.Close() })
	s, err := conn.NewSession(c.t.Context(), nil)
	must(c.t, err)
	return s
}

func (c shapeClient) sender10(s *amqp.Session, address string) *amqp.Sender {
	sender, err := s.NewSender(c.t.Context(), address, nil)
	must(c.t, err)
	return sender
}

func (c shapeClient) receiver10(s *amqp.Session, address string, o *amqp.ReceiverOptions) *amqp.Receiver {
	receiver, err := s.NewReceiver(c.t.Context(), address, o)
	must(c.t, err)
	return receiver
}

func (c shapeClient) accept10(r *amqp.Receiver) *amqp.Message {
	m, err := r.Receive(c.t.Context(), nil)
	must(c.t, err)
	must(c.t, r.AcceptMessage(c.t.Context(), m))
	return m
}

// rpc10 returns a step that sends a request, and its reply to a dynamic address. Both are accepted by the broker and the receiver.
func (c shapeClient) rpc10() func() {
	server, caller, queue := c.session10(), c.session10(), rand.Text()
	requests, answers := c.receiver10(server, queue, nil), c.sender10(server, "")
	calls, replies := c.sender10(caller, queue), c.receiver10(caller, "", &amqp.ReceiverOptions{DynamicAddress: true})
	request, reply := amqp.NewMessage(smallMessage.Body), amqp.NewMessage(smallMessage.Body)
	request.Properties = &amqp.MessageProperties{ReplyTo: new(replies.Address())}
	return func() {
		must(c.t, calls.Send(c.t.Context(), request, nil))
		reply.Properties = &amqp.MessageProperties{To: c.accept10(requests).Properties.ReplyTo}
		must(c.t, answers.Send(c.t.Context(), reply, nil))
		c.accept10(replies)
	}
}

// pipelined10 is pipelined for AMQP 1.0.
func (c shapeClient) pipelined10() func() {
	queue := rand.Text()
	receiver := c.receiver10(c.session10(), queue, &amqp.ReceiverOptions{Credit: 1000})
	sender := c.sender10(c.session10(), queue)
	m := amqp.NewMessage(smallMessage.Body)
	m.Header = &amqp.MessageHeader{Durable: true}
	return func() {
		var publishing sync.WaitGroup
		defer publishing.Wait()
		publishing.Go(func() {
			for range pipelinedBatch {
				_, _ = sender.SendWithReceipt(c.t.Context(), m, nil) // the consumer would miss the message
			}
		})
		for range pipelinedBatch {
			c.accept10(receiver)
		}
	}
}

// TestSidecarShapesOfAMQP10 is TestSidecarShapes with go-amqp. It adds the CPU time, which depends less on the host's other work.
func TestSidecarShapesOfAMQP10(t *testing.T) {
	if *measuring && !wanted("sidecar") {
		return
	}
	n := harness.Start(t, harness.Options{Direct: true}).Node(1)
	sidecar := harness.StartSidecar(t, n.AMQP)
	other, otherPid := n.URL(), 0
	chosen := []shape{{name: "rpc", prepare: shapeClient.rpc10}}
	if *measuring {
		other, otherPid = startHAProxy(t, n.AMQP)
		chosen = append(chosen, shape{name: "pipelined", prepare: shapeClient.pipelined10})
	}
	targets := []shapeTarget{{name: "HAProxy", url: other}, {name: "the sidecar", url: sidecar.URL()}}
	for _, s := range chosen {
		t.Run(s.name, func(t *testing.T) {
			logRatio(t, s.measure(t, targets))
			if *measuring {
				s.logCPU(t, targets[0], n.Pid(), otherPid)
				s.logCPU(t, targets[1], n.Pid(), sidecar.Pid())
			}
		})
	}
}

// logCPU runs a shape for some seconds, and logs the CPU time for a step of the node, of the proxy and of the client.
func (s shape) logCPU(t *testing.T, target shapeTarget, node, proxy int) {
	step, steps := s.prepare(shapeClient{shapeTarget: target, t: t}), 0
	used := func() (ms [3]float64) {
		for i, pid := range []int{node, proxy, os.Getpid()} {
			cpu, err := harness.CPU(pid)
			must(t, err)
			ms[i] = cpu.Seconds() * 1000
		}
		return ms
	}
	before := used()
	timeSteps(func() { step(); steps++ }, 4*time.Second)
	after := used()
	each := func(i int) float64 { return (after[i] - before[i]) / float64(steps) }
	t.Logf("CPU ms per step through %s: node %.3g, proxy %.3g, client %.3g", target.name, each(0), each(1), each(2))
}

// TestSidecarCrowdOfAMQP10 measures the memory for idle connections that have a session, a sender and a receiver.
func TestSidecarCrowdOfAMQP10(t *testing.T) {
	count := 10
	if *measuring {
		count = 1000
	}
	if *measuring && !wanted("sidecar") {
		return
	}
	sidecar := harness.StartSidecar(t, harness.Start(t, harness.Options{Direct: true}).Node(1).AMQP)
	empty, err := sidecar.VmRSS()
	must(t, err)
	c := shapeClient{shapeTarget: shapeTarget{url: sidecar.URL()}, t: t}
	for range count {
		s := c.session10()
		c.sender10(s, "idle")
		c.receiver10(s, "idle", nil)
	}
	if *measuring {
		time.Sleep(10 * time.Second)
	}
	crowded, err := sidecar.VmRSS()
	must(t, err)
	t.Logf("memory: %.1f MB, and %.1f kB for each idle connection", float64(empty)/1e6, float64(crowded-empty)/1e3/float64(count))
}
