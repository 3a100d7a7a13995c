package driver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
)

// This file tests whether this node can reach the witness, and relays the requests of a leader that
// cannot.

const (
	// probeInterval is the time between two tests of a node's access to the witness if the site may
	// need that access now. spareProbeInterval applies to the other nodes.
	probeInterval      = 4 * time.Second
	spareProbeInterval = 20 * time.Second
	// storeInterval is the time between two tests of the witness that really store a value. etcd and
	// versioned buckets keep every such write.
	storeInterval = time.Minute
	// distrustLasts is how long a node does not test a store again that has ignored a condition. One
	// that does so only at times would otherwise count as working in between.
	distrustLasts = time.Minute
	// offerLasts is how long the leader relies on a follower's report that it can reach the witness.
	offerLasts = 3 * shareInterval
)

// path records whether this node can reach the witness directly.
type path struct {
	probed, stored failover.Time
	distrusted     failover.Time // until when
	fault          string        // the error of the last failed request; cleared by a successful write
	needed         bool          // the leader has no working path of its own
}

func (p *path) works() bool { return p.stored != 0 && p.fault == "" }

// probe tests whether this node could use the witness in a failover. Reads do not show that: a store
// that is full, or whose token has lost a permission, still answers them.
func (d *Driver) probe(ctx context.Context, s *failover.Site) {
	d.mu.Lock()
	p := d.path
	wanted := d.witness != nil && (s.On() || s.Retracts(d.node.Known))
	d.mu.Unlock()
	now := d.now()
	inUse := s.Term != 0 || p.needed
	interval := spareProbeInterval
	if inUse {
		interval = probeInterval
	}
	if !wanted || now < p.distrusted || (p.works() && now-p.probed < interval) {
		return
	}
	thorough := !p.works() || (inUse && now-p.stored >= storeInterval)
	err := d.noteFault(witness.Probe(ctx, d.witness.Scratch, s.State.Settings.WitnessTime(), thorough))
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case errors.Is(err, witness.ErrUnconditional):
		d.path.distrusted = now + distrustLasts
	case err == nil && thorough:
		d.path = path{probed: now, stored: now, needed: d.path.needed}
	case err == nil:
		d.path.probed = now
	}
}

// noteFault records that a direct request from this node to the witness has failed, and returns the
// error.
func (d *Driver) noteFault(err error) error {
	if err != nil && !errors.Is(err, witness.ErrConflict) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.path.fault = err.Error()
	}
	return err
}

// route returns a way to write the witness's record: directly, or else through a follower. If
// neither works it returns the direct way, which may still serve reads.
func (d *Driver) route() (record witness.Store, writable bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.path.works() {
		for node, at := range d.offered {
			if d.now()-at < offerLasts {
				return relayed{d, node}, true
			}
		}
	}
	return direct{d}, d.path.works()
}

// direct accesses the witness's record from this node.
type direct struct{ d *Driver }

func (x direct) Get(ctx context.Context) ([]byte, witness.Version, error) {
	if x.d.witness == nil {
		return nil, "", errNoWitness
	}
	value, version, err := x.d.witness.Record.Get(ctx)
	return value, version, x.d.noteFault(err)
}

func (x direct) Swap(ctx context.Context, version witness.Version, value []byte) error {
	if x.d.witness == nil {
		return errNoWitness
	}
	return x.d.noteFault(x.d.witness.Record.Swap(ctx, version, value))
}

// relayed accesses the witness's record through another node.
type relayed struct {
	d    *Driver
	node uint64
}

// relayMessage is a witness request that goes through another node, or the response to it. A
// request without a value is a read.
type relayMessage struct {
	Version  witness.Version `json:"version,omitempty"`
	Value    []byte          `json:"value,omitempty"`
	Conflict bool            `json:"conflict,omitempty"`
	Error    string          `json:"error,omitempty"`
	Done     bool            `json:"done,omitempty"`
}

func (x relayed) Get(ctx context.Context) ([]byte, witness.Version, error) {
	answer, err := x.call(ctx, relayMessage{})
	return answer.Value, answer.Version, err
}

func (x relayed) Swap(ctx context.Context, version witness.Version, value []byte) error {
	_, err := x.call(ctx, relayMessage{Version: version, Value: value})
	return err
}

func (x relayed) call(ctx context.Context, request relayMessage) (answer relayMessage, err error) {
	answer, err = relayMethod.Call(ctx, x.d.o.Groups.Peers(), x.node, request)
	switch {
	case err != nil:
		return answer, fmt.Errorf("through %s: %w", api.NodeName(x.node), err)
	case answer.Conflict:
		return answer, witness.ErrConflict
	case !answer.Done:
		return answer, fmt.Errorf("through %s: %s", api.NodeName(x.node), answer.Error)
	}
	return answer, nil
}

// relay carries out another node's request to the witness.
func (d *Driver) relay(_ uint64, request relayMessage) (answer relayMessage, err error) {
	s, _ := d.snapshot()
	if s.Guards == nil {
		return answer, errNotOpen
	}
	ctx, cancel := context.WithTimeout(d.lifetime, s.State.Settings.Timeout())
	defer cancel()
	if request.Value == nil {
		answer.Value, answer.Version, err = direct{d}.Get(ctx)
	} else {
		err = direct{d}.Swap(ctx, request.Version, request.Value)
	}
	answer.Done = err == nil
	answer.Conflict = errors.Is(err, witness.ErrConflict)
	if err != nil {
		answer.Error = err.Error()
	}
	return answer, nil
}
