package driver

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// commitTimeout is how long to wait for a proposed command to commit, before the next failover
	// step is decided afresh.
	commitTimeout = time.Second
	retryPause    = 200 * time.Millisecond
	// clearedValue stands for a missing record. The nodes need no permission to delete a key.
	clearedValue = `{"cleared":true}`
)

var (
	errNoWitness = errors.New("this node has no witness: set --witness on every node of both sites, and restart them")
	errNotRecord = errors.New("the key does not hold a record of Understudy: choose another path in --witness, " +
		"or overwrite the key while automatic failover is off: understudy failover reset --force")
	errOvertaken = errors.New("the state of failover has changed meanwhile")
)

// act carries out the actions that failover.Decide returns, until there is none or one fails.
func (d *Driver) act(ctx context.Context, _ *failover.Site) {
	var last failover.Action
	for ctx.Err() == nil {
		s, n := d.snapshot()
		a := failover.Decide(&s, &n, d.now())
		if a.Kind == failover.Wait || a == last {
			return
		}
		if err := d.carryOut(ctx, &s, a); err != nil {
			d.o.Logger.Debug("a step of automatic failover has to wait", "kind", a.Kind, "error", err)
			task.Sleep(ctx, retryPause)
			return
		}
		last = a
		d.refresh()
	}
}

func (d *Driver) carryOut(ctx context.Context, s *failover.Site, a failover.Action) error {
	if a.Kind == failover.Write {
		return d.write(ctx, s, a.Record)
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	ids := d.o.Groups.All()
	generation := entry.Generation{Number: a.Record.Generation, Cluster: a.Record.Active}
	switch a.Kind {
	case failover.Save:
		return d.save(ctx, s, a.State)
	case failover.FenceSelf:
		fence := &entry.LinkFenced{Cluster: s.Cluster, Generation: generation, Hosts: a.Record.Hosts}
		return d.commit(ctx, ids, fence, func(l core.Link) bool { return l.Fence.By.Number > 0 })
	case failover.PromoteSelf: // the conductor promotes the other groups
		promote := &entry.LinkPromote{Cluster: s.Cluster, Generation: generation}
		return d.commit(ctx, ids[:1], promote, func(l core.Link) bool { return l.Role == core.RolePromoted })
	case failover.GuardData:
		ids = ids[1:]
	}
	guard := &entry.LinkGuard{Cluster: s.Cluster, Guard: a.Guard, Reader: d.o.Reader(a.Guard.Standby)}
	return d.commit(ctx, ids, guard, func(l core.Link) bool { return !a.Guard.Over(l.Guard) })
}

// commit proposes a command in all the groups that lack it, and waits until they have applied it.
func (d *Driver) commit(ctx context.Context, ids []uint64, cmd entry.Command, done func(core.Link) bool) (err error) {
	set := d.o.Groups
	for _, id := range ids {
		if !done(set.Link(id)) {
			err = errors.Join(err, set.ProposeLocal(id, cmd))
		}
	}
	for _, id := range ids {
		err = errors.Join(err, set.Await(ctx, id, func() bool { return done(set.Link(id)) }))
	}
	return err
}

// save replaces the cluster's State by compare-and-swap.
func (d *Driver) save(ctx context.Context, s *failover.Site, st failover.State) error {
	value, _ := json.Marshal(st) // it holds only strings and numbers
	cmd := &entry.LinkRegister{Cluster: s.Cluster, Name: stateRegister, Revision: st.Revision, Value: value}
	now := s.State
	err := d.o.Groups.CommitLocal(ctx, groups.System, cmd, func() bool {
		d.readState(&now)
		return now.Revision >= st.Revision
	})
	if err == nil && now != st {
		return errOvertaken
	}
	return err
}

// get reads the failover record from the witness. A missing or cleared one is the zero Record.
func get(ctx context.Context, record witness.Store) (r failover.Record, version witness.Version, err error) {
	value, version, err := record.Get(ctx)
	if err != nil || version == "" {
		return r, "", err
	}
	if string(value) == clearedValue {
		return r, version, nil
	}
	if json.Unmarshal(value, &r) != nil || !r.Valid() {
		return failover.Record{}, version, errNotRecord
	}
	return r, version, nil
}

func swap(ctx context.Context, record witness.Store, version witness.Version, r failover.Record) error {
	value, _ := json.Marshal(r)
	return record.Swap(ctx, version, value)
}

// read reads the witness's record into the node's memory, and reports whether the record may be
// overwritten.
func (d *Driver) read(ctx context.Context, record witness.Store) (r failover.Record, version witness.Version, ok bool) {
	_, n := d.snapshot()
	asked := d.now()
	r, version, err := get(ctx, record)
	_, writable := d.route()
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil {
		d.sighting.Record = r
	}
	switch {
	case err != nil:
		d.node.Fault = failover.Unreachable
		d.witnessErr = err.Error()
		return r, version, false
	case writable:
		d.node.Read(&d.site, r, n.Known, asked, d.now())
		d.witnessErr = ""
	default:
		d.node.ReadOnly(&d.site, r, n.Known, d.now())
		d.witnessErr = d.path.fault
	}
	return r, version, d.node.Fault != failover.Rewound && d.node.Fault != failover.Foreign
}

// poll reads the witness's record if this node leads the system group.
func (d *Driver) poll(ctx context.Context, s *failover.Site) {
	if _, n := d.snapshot(); s.Term != 0 && (s.On() || s.Retracts(n.Known)) {
		ctx, cancel := context.WithTimeout(ctx, s.State.Settings.Timeout())
		defer cancel()
		record, _ := d.route()
		d.read(ctx, record)
	}
}

// write stores r in the witness, if the stored record is its direct predecessor.
func (d *Driver) write(ctx context.Context, s *failover.Site, r failover.Record) error {
	ctx, cancel := context.WithTimeout(ctx, s.State.Settings.Timeout())
	defer cancel()
	record, _ := d.route()
	found, version, ok := d.read(ctx, record)
	if !ok || found.Seq+1 != r.Seq {
		return errOvertaken
	}
	asked := d.now()
	if err := swap(ctx, record, version, r); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.node.Wrote(&d.site, r, asked, d.now())
	return nil
}
