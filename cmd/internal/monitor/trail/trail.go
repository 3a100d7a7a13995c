package trail

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	retryInterval = time.Second
	commitTimeout = 5 * time.Second
	// waitingMax limits the records that a node has yet to hand over. Older ones stay only in its file.
	waitingMax = 10_000
	// A batch of records ends at either of these sizes.
	batchMax   = 256
	batchBytes = 256 << 10
)

// Options configure New.
type Options struct {
	Groups *groups.Set
	Log    *audit.Log
	// Origin returns the names of this node and its site.
	Origin func() (node, site string)
	// CallPrimary sends a request to a node of a standby's primary.
	CallPrimary func(ctx context.Context, path string, request, response any) error
}

// Trail hands one node's records over, and reads those of all.
type Trail struct {
	o    Options
	wake task.Signal

	mu       sync.Mutex // guards the rest
	waiting  []audit.Event
	passed   uint64        // the number of records that have left waiting
	progress chan struct{} // closed when passed rises
	reread   bool          // the file's earlier records are in waiting
}

// New returns a Trail that takes all further changes of the log.
func New(o Options) *Trail {
	t := &Trail{o: o, wake: task.NewSignal(), progress: make(chan struct{})}
	o.Log.Follow(t.add)
	return t
}

func (t *Trail) add(e audit.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.waiting) < waitingMax {
		t.waiting = append(t.waiting, e)
		t.wake.Wake()
	} else {
		t.reread = false // the file has it
	}
}

// Tasks returns the tasks that hand records over, and remove old ones.
func (t *Trail) Tasks() []task.Task {
	changes := t.o.Groups.Changes()
	return []task.Task{
		{Name: "replication of the audit log", Interval: retryInterval, On: changes, Wake: t.wake, Step: t.handOver},
		{Name: "retention of the audit log", Interval: trimInterval, On: changes, Step: t.trim},
	}
}

// isKept reports whether the cluster stores records, and this node knows which it has.
func (t *Trail) isKept() bool {
	set := t.o.Groups
	return feature.ReplicatedAudit.In(set.Level(groups.System)) && set.Status(groups.System).Leader != 0
}

// isWritable reports whether this node can store records in its own cluster, once that has a leader.
func (t *Trail) isWritable() bool {
	set := t.o.Groups
	full, _ := set.Node().ReadOnly()
	return feature.ReplicatedAudit.In(set.Level(groups.System)) && set.ReadOnly() == nil && !full
}

// commitsHere reports whether this node can store records in its own cluster now.
func (t *Trail) commitsHere() bool { return t.isKept() && t.isWritable() }

func (t *Trail) handOver(ctx context.Context) error {
	if !t.isKept() {
		return nil
	}
	for {
		batch := t.next()
		if len(batch) == 0 {
			return t.rereadFile()
		}
		step, cancel := context.WithTimeout(ctx, commitTimeout)
		store := t.store
		if t.o.Groups.IsStandby() {
			store = t.forward
		}
		err := store(step, batch)
		cancel()
		if err != nil { // another problem reports the missing quorum or primary
			return task.Again
		}
		t.mu.Lock()
		t.waiting = slices.Delete(t.waiting, 0, len(batch))
		t.passed += uint64(len(batch))
		close(t.progress)
		t.progress = make(chan struct{})
		t.mu.Unlock()
	}
}

func (t *Trail) next() (batch []Record) {
	node, site := t.o.Origin()
	t.mu.Lock()
	defer t.mu.Unlock()
	for bytes := 0; len(batch) < min(len(t.waiting), batchMax) && bytes < batchBytes; {
		r := Record{Event: t.waiting[len(batch)], Node: node, Site: site}
		batch = append(batch, r)
		bytes += len(r.encode())
	}
	return batch
}

// rereadFile takes the changes that an earlier process has not handed over, or that a failover has lost.
func (t *Trail) rereadFile() error {
	t.mu.Lock()
	done := t.reread
	t.reread = true
	t.mu.Unlock()
	if done {
		return nil
	}
	oldest, since := time.Now().Add(-Retention), t.keptSince()
	missing, err := t.o.Log.Last(waitingMax, time.Time{}, func(e *audit.Event) bool {
		return e.IsChange() && e.Time.After(oldest) && keyAt(e.Time) > since[e.Principal] && !t.has(keyOf(e))
	})
	for _, e := range slices.Backward(missing) {
		t.add(e)
	}
	return err
}

var errNotStored = errors.New("the cluster has not stored the record")

// Await returns once the system group has this node's records so far, or at once if it cannot take any.
// It waits out an election, or a change in another group would succeed without its record.
func (t *Trail) Await(ctx context.Context) error {
	t.mu.Lock()
	last := t.passed + uint64(len(t.waiting))
	t.mu.Unlock()
	for {
		t.mu.Lock()
		passed, progress := t.passed, t.progress
		t.mu.Unlock()
		if passed >= last || !t.isWritable() {
			return nil
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return errNotStored
		}
	}
}
