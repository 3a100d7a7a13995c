package nodespeed

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/process"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
)

const (
	stepInterval = time.Second
	// An idle standby probes its disk every proofSteps steps. A hanging disk would otherwise show only at the promotion.
	proofSteps = 5
	// stalledAfter is the age of an unfinished write from which a disk counts as stalled.
	stalledAfter = 6 * time.Second
)

// Options connect a Monitor to its node.
type Options struct {
	FS        vfs.FS
	ProbePath string // a file on the log's volume, which exists only during a probe
	Logger    *slog.Logger

	// Waited returns how long the log's oldest unfinished write has been waiting for the disk.
	Waited func() time.Duration
	// Peers returns the other nodes whose reports are current.
	Peers func() []Peer
	// Delays returns the node's other delays since its last call. May be nil.
	Delays func() replication.Delays
	// ProcessorTime returns the total that the process has used. Nil asks the operating system.
	ProcessorTime func() time.Duration
	// StandbyWait returns the mean wait of confirms for the standby since its last call, if any has waited. May be nil.
	StandbyWait func() (time.Duration, bool)
	// Measured gets each part's wait, for each second in which there was one to measure. May be nil.
	Measured func(part string, wait time.Duration)
	// Standby reports whether the node belongs to a standby. May be nil.
	Standby func() bool
}

// Monitor measures a node's disk, processor and network.
type Monitor struct {
	o Options

	log, probes  syncs
	probeDue     task.Signal
	idleSteps    int                       // the steps since the last sync or probe; used only by step
	lastLateness time.Duration             // Delays.Scheduling of the previous step; used only by step
	probeBegan   atomic.Pointer[time.Time] // nil unless a probe is running

	mu      sync.Mutex
	report  Report
	disk    verdict
	delayed delayedParts
	standby standby
	avoided []uint64 // the peers that are avoided
	stalled []uint64 // the peers whose disks are stalled
}

// syncs sums the syncs since the last step.
type syncs struct {
	mu    sync.Mutex
	count int
	total time.Duration
}

func (s *syncs) add(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	s.total += took
}

// take returns the mean of the syncs, and forgets them.
func (s *syncs) take() sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	mean := sample{taken: s.count > 0, wait: s.total / time.Duration(max(s.count, 1))}
	s.count = 0
	s.total = 0
	return mean
}

// New returns a Monitor, which calls the functions in o only from its tasks and from Delay.
func New(o Options) *Monitor {
	if o.ProcessorTime == nil {
		o.ProcessorTime = process.ProcessorTime
	}
	m := &Monitor{o: o, probeDue: task.NewSignal(), disk: verdict{of: Report.disk}}
	m.delayed.scheduling = verdict{of: Report.scheduling, lagging: latch{wary: true}}
	m.delayed.network = verdict{of: Report.network, lagging: latch{wary: true}}
	return m
}

// Synced notes a sync of the log.
func (m *Monitor) Synced(took time.Duration) { m.log.add(took) }

// Tasks returns the background work. Probes have a task of their own, because they can hang.
func (m *Monitor) Tasks() []task.Task {
	return []task.Task{
		task.Every("disk speed", stepInterval, func(context.Context) { m.step() }),
		task.Once("disk probes", panics.Task, m.runProbes),
	}
}

func (m *Monitor) step() {
	s := m.log.take()
	idle := !s.taken
	probed := m.probes.take()
	if idle {
		s = probed
	}
	m.idleSteps++
	if s.taken {
		m.idleSteps = 0
	}
	needsProof := m.idleSteps >= proofSteps && m.o.Standby != nil && m.o.Standby()
	waited := m.waited()
	if waited >= stepInterval {
		s = sample{taken: true, wait: max(s.wait, waited)}
	}
	peers := m.o.Peers()
	var delays replication.Delays
	if m.o.Delays != nil {
		delays = m.o.Delays()
	}
	var held sample
	if m.o.StandbyWait != nil {
		held.wait, held.taken = m.o.StandbyWait()
	}
	s = s.without(delays.Scheduling)
	held = held.without(delays.Scheduling)
	// The network's wait spans two steps, so a pause in the previous one is part of it too.
	delays.Network = sample{wait: delays.Network}.without(max(delays.Scheduling, m.lastLateness)).wait
	m.lastLateness = delays.Scheduling
	m.export(delays, s, held)
	if delays.Lossy { // the standby's positions cross this site's own network too, so the wait would blame a healthy standby
		held = sample{}
	}

	m.mu.Lock()
	m.disk.step(s, peers)
	m.delayed.step(delays, m.o.ProcessorTime(), peers)
	disk := m.disk.part
	before, now := m.report, Report{
		Measured: disk.Measured, SyncMillis: disk.Millis, Slow: disk.Slow, Avoided: disk.Avoided, Stalled: waited >= stalledAfter,
		Scheduling: m.delayed.scheduling.part, Network: m.delayed.network.part, Standby: m.standby.assess(held),
	}
	m.report = now
	probe := idle && (needsProof || m.disk.needsSamples(peers))
	m.avoided = nil
	m.stalled = nil
	for _, p := range peers {
		if p.Stalled {
			m.stalled = append(m.stalled, p.ID)
		}
		if p.Limps() {
			m.avoided = append(m.avoided, p.ID)
		}
	}
	m.mu.Unlock()

	if probe {
		m.probeDue.Wake()
	}
	m.logChange(before, now)
}

// export passes the samples of a step to Options.Measured.
func (m *Monitor) export(d replication.Delays, disk, standby sample) {
	if m.o.Measured == nil {
		return
	}
	m.o.Measured("scheduling", d.Scheduling)
	peers := sample{taken: d.HasNetwork, wait: d.Network}
	for part, s := range map[string]sample{"disk": disk, "peers": peers, "standby": standby} {
		if s.taken {
			m.o.Measured(part, s.wait)
		}
	}
}

func (m *Monitor) logPart(name string, before, now Part) {
	if now.Slow && (!before.Slow || now.Avoided != before.Avoided) {
		m.o.Logger.Warn("a part of this node is slow", "part", name, "wait", now.Wait(), "avoided", now.Avoided)
	} else if before.Slow && !now.Slow {
		m.o.Logger.Info("a part of this node no longer counts as slow", "part", name)
	}
}

func (m *Monitor) logChange(before, now Report) {
	m.logPart("processor", before.Scheduling, now.Scheduling)
	m.logPart("network", before.Network, now.Network)
	switch {
	case now.Avoided && !before.Avoided:
		m.o.Logger.Warn("the disk is slow: this node leaves its leaderships and new clients to faster nodes", "sync", now.Sync())
	case now.Slow && !now.Avoided && (!before.Slow || before.Avoided):
		m.o.Logger.Warn("the disk is slow, and no other node is known to be faster", "sync", now.Sync())
	case before.Slow && !now.Slow:
		m.o.Logger.Info("the disk no longer counts as slow", "sync", now.Sync())
	}
}

// waited returns the age of the oldest unfinished write or probe.
func (m *Monitor) waited() time.Duration {
	if began := m.probeBegan.Load(); began != nil {
		return max(m.o.Waited(), time.Since(*began))
	}
	return m.o.Waited()
}

func (m *Monitor) runProbes(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.probeDue:
		}
		if err := m.probe(); err != nil { // the log reports a full or failing disk
			m.o.Logger.Debug("cannot measure the disk", "error", err)
		}
	}
}

// probe times the sync of a small file.
func (m *Monitor) probe() error {
	m.probeBegan.Store(new(time.Now())) // a frozen file system already blocks the file's creation
	defer m.probeBegan.Store(nil)
	f, err := m.o.FS.Create(m.o.ProbePath, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write([]byte{0})
	if err == nil {
		err = m.timeSync(f)
	}
	return errors.Join(err, f.Close(), m.o.FS.Remove(m.o.ProbePath))
}

func (m *Monitor) timeSync(f vfs.File) error {
	began := time.Now()
	if err := f.SyncData(); err != nil {
		return err
	}
	m.probes.add(time.Since(began))
	return nil
}

// Report returns the state of the node at the last step.
func (m *Monitor) Report() Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.report
}

// Delay returns the longest time for which writes have waited in the last seconds. Unlike Report, it
// reflects a single slow write at once.
func (m *Monitor) Delay() time.Duration {
	waited := m.waited()
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(waited, m.disk.longest())
}

// Successors returns the peers that should take over this node's leaderships. There are none unless
// the node is avoided.
func (m *Monitor) Successors() []uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Concat(m.disk.successors, m.delayed.scheduling.successors, m.delayed.network.successors)
}

// PeerAvoided reports whether another node should be given no leadership.
func (m *Monitor) PeerAvoided(id uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.avoided, id)
}

// PeerStalled reports whether another node's last report had Report.Stalled set.
func (m *Monitor) PeerStalled(id uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.stalled, id)
}
