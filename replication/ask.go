package replication

import (
	"context"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/replication/transport"
)

const (
	asksMax        = 64       // maximum requests from peers that are handled concurrently
	waitingAsksMax = 16 << 10 // maximum waiting requests; further ones are dropped
	answerBytesMax = 32 << 20 // maximum size of a response; a larger one is dropped
)

// Ask sends a request to a peer's Options.Answer, and returns the response. Both are opaque to this
// package, bypass Raft, and are lost if a connection breaks. Ask fails if the peer is not connected
// or disconnects, or if ctx ends.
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

// tellPeer sends a request to a peer, and ignores the response.
func (n *Node) tellPeer(peer uint64, question []byte) {
	n.net.Send(peer, transport.Frame{Kind: transport.Ask, Payload: numbered{0, question}.encode()})
}

// asking is a call of Ask that waits for its response.
type asking struct {
	peer    uint64
	answers chan []byte // has capacity 1; closed if the peer disconnects
}

// abandonAsks fails the pending requests to a peer that has disconnected.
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

// takeAsk handles a peer's request in a new goroutine, because the handler may be slow.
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
		n.waitingAsks.Add(-1)
		if n.ctx.Err() != nil {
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

// takeTell passes a peer's response to the waiting call of Ask.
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
