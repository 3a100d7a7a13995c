package replication

import (
	"context"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/replication/transport"
)

const (
	asksMax        = 64       // questions of peers that are answered at once; more wait
	waitingAsksMax = 16 << 10 // questions that wait; more are not answered
	answerBytesMax = 32 << 20 // of one answer; a longer one is not sent
)

// Ask puts a question to a peer's Options.Answer and waits for what it says. Questions and answers
// mean nothing to replication, change nothing in any group and are lost with a connection. Errors:
// the peer is not connected or hangs up, or ctx ended.
func (n *Node) Ask(ctx context.Context, peer uint64, question []byte) ([]byte, error) {
	answers := make(chan []byte, 1)
	n.mu.Lock()
	n.number++
	number := n.number
	n.asked[number] = asking{peer, answers}
	n.mu.Unlock()
	defer func() {
		n.mu.Lock()
		delete(n.asked, number)
		n.mu.Unlock()
	}()
	if !n.net.Send(peer, transport.Frame{Kind: transport.Ask, Payload: numbered{number, question}.encode()}) {
		return nil, fmt.Errorf("node %d is not connected", peer)
	}
	select {
	case a, ok := <-answers:
		if !ok {
			return nil, fmt.Errorf("node %d has disconnected", peer)
		}
		return a, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("node %d does not respond: %w", peer, ctx.Err())
	case <-n.ctx.Done():
		return nil, errStopped
	}
}

// tellPeer sends a question whose answer is ignored.
func (n *Node) tellPeer(peer uint64, question []byte) {
	n.net.Send(peer, transport.Frame{Kind: transport.Ask, Payload: numbered{0, question}.encode()})
}

// asking is a question under way.
type asking struct {
	peer    uint64
	answers chan []byte // holds one; closed if the peer hangs up
}

// abandonAsks ends the questions to a peer that has hung up.
func (n *Node) abandonAsks(peer uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for number, a := range n.asked {
		if a.peer == peer {
			delete(n.asked, number)
			close(a.answers)
		}
	}
}

var errTooManyAsks = errors.New("a peer has too many concurrent requests")

// takeAsk answers a peer's question, in a goroutine of its own: an answer may take its time.
func (n *Node) takeAsk(from uint64, payload []byte) error {
	q, err := decodeNumbered(payload)
	if err != nil {
		return err
	}
	respond, slots := n.opts.Answer, n.answering
	if isRelayed(q.text) {
		respond, slots = n.answerRelayed, n.relays.slots
	}
	if respond == nil {
		return nil
	}
	if n.waitingAsks.Add(1) > waitingAsksMax {
		n.waitingAsks.Add(-1)
		n.logger.Warn("cannot answer a peer's request", "peer", from, "error", errTooManyAsks)
		return nil
	}
	n.wait.Go(func() {
		defer panics.Recover(n.logger, panics.Peer, nil)
		slots <- struct{}{}
		defer func() { <-slots }()
		if n.waitingAsks.Add(-1); n.ctx.Err() != nil {
			return
		}
		answer := respond(from, q.text)
		if len(answer) > answerBytesMax {
			n.logger.Warn("the response to a peer's request is too large", "peer", from, "bytes", len(answer))
			return
		}
		n.net.Send(from, transport.Frame{Kind: transport.Tell, Payload: numbered{q.number, answer}.encode()})
	})
	return nil
}

// takeTell takes the answer to a question of ours.
func (n *Node) takeTell(from uint64, payload []byte) error {
	x, err := decodeNumbered(payload)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if a, ok := n.asked[x.number]; ok && a.peer == from {
		delete(n.asked, x.number)
		a.answers <- x.text
	}
	return nil
}
