package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication/durable"
)

// stopTimeout is the time in which a node must stop completely, with or without a quorum.
const stopTimeout = time.Minute

// process stands in for one run of "understudy serve".
type process struct {
	world     *World
	node      *Node
	disk      *pagecache.Disk
	host      *simnet.Host
	settings  *config.Live
	terminate context.CancelFunc
	ended     chan struct{}
	abandoned atomic.Bool                    // the process has crashed, and its goroutines are being shut down
	lastDisk  atomic.Pointer[pagecache.Disk] // a copy of the disk from the moment of a fatal error or of a trap
	trap      atomic.Pointer[trap]           // set while a fault waits for a message
	advice    atomic.Pointer[string]         // the last log line or fatal error that names a command
	started   atomic.Pointer[node.Node]      // the latest result of node.Start

	goroutines *replay.Process
	stalling   sync.Mutex // held while a goroutine stalls
}

func startProcess(n *Node) *process {
	w := n.world
	ctx, terminate := context.WithCancel(context.Background())
	p := &process{world: w, node: n, disk: n.disk, host: w.Network.Host(n.Name), terminate: terminate, ended: make(chan struct{})}
	p.settings = n.liveSettings()
	n.successor.Store(0)
	n.published.Store(true)
	if w.sendBuffer > 0 {
		p.host.SetSendBuffer(w.sendBuffer)
	}
	p.goroutines = replay.NewProcess(w.conditions.drift(w.Random("clock of "+n.Name)), w.began)
	p.disk.DelayWith(p.delaySync)
	o := node.Options{
		Live:    p.settings,
		Config:  n.Config,
		Version: "simulated",
		Logger:  slog.New(slog.NewTextHandler(p, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: withoutTime})),
		Network: tappedNetwork{p.host, p},
		FS:      n.reads.On(n.disk),
		Gauges:  n.gauges,
		Wall:    func() time.Time { return time.Now().Add(time.Duration(n.clockOffset.Load())) },
		Boot:    fmt.Sprint("boot ", n.boots),
		Export:  n.Export,
		Fatal:   p.exit,

		TuneRaft:     n.TuneRaft,
		QuickHash:    true,
		TaskFallback: 1000 * time.Hour, // so that a missed change shows as a lack of progress
	}
	if n.Unlisted {
		o.TuneStore = func(o *store.Options) { o.Skip = changesSites }
	}
	n.disk.Limit(int(n.diskBytes), n.hiddenQuota)
	p.goroutines.Do(func() { w.running.Go(func() { p.run(ctx, o) }) })
	if limit := w.conditions.stallMax; limit > 0 {
		w.running.Go(func() { p.stallRepeatedly(limit) })
	}
	return p
}

func changesSites(_ core.CommandID, command []byte) bool {
	cmd, _, _ := entry.Next(command)
	x, ok := cmd.(*entry.Parameter)
	return ok && x.Name == core.ParameterSites
}

func (p *process) run(ctx context.Context, o node.Options) {
	defer close(p.ended)
	for p.serve(ctx, o) {
		p.checkSockets()
		select {
		case p.node.Site.rejoins <- p.node:
		default:
		}
	}
	p.checkSockets()
}

// serve runs a node until ctx ends or the node must start again for a rejoin.
func (p *process) serve(ctx context.Context, o node.Options) (again bool) {
	n, err := node.Start(ctx, o)
	if err != nil {
		if ctx.Err() == nil {
			p.exit(betweenRuns{fmt.Errorf("cannot start: %w", err)})
		}
		return false
	}
	p.started.Store(n)
	suspended := p.awaitStop(ctx, n)
	stopping, cancel := context.WithTimeout(context.Background(), cmp.Or(p.node.stopTime, stopTimeout))
	defer cancel()
	if err := n.Stop(stopping); ctx.Err() == nil && durable.IsFull(err) {
		p.exit(betweenRuns{err})
	} else if err != nil && !durable.IsFull(err) { // a full disk fails the last writes of a stop
		p.failf("cannot stop: %v", err)
	}
	if suspended {
		p.rest(ctx, n)
	}
	return ctx.Err() == nil
}

// awaitStop returns when a node has to stop, and reports whether stop_app is the reason.
// Meanwhile it audits the node's replicas.
func (p *process) awaitStop(ctx context.Context, n *node.Node) (suspended bool) {
	a := auditor{process: p, groups: n.Groups(), standby: map[uint64]bool{}}
	a.auditAll("after loading it")
	defer a.auditAll("before the node stops")
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for started := n.Started(); ; {
		a.auditPromoted()
		select {
		case <-poll.C:
		case <-started:
			started = nil
			a.auditAll("after the start")
			if !p.abandoned.Load() {
				p.node.Site.served.Store(n.ClusterID(), true)
			}
		case <-n.Control.Suspending():
			return true
		case <-n.GivingWay():
			return false
		case <-n.Rejoining():
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// rest waits for start_app.
func (p *process) rest(ctx context.Context, n *node.Node) {
	wanted, release, err := n.Control.Rest()
	if err == nil {
		select {
		case <-wanted:
		case <-ctx.Done():
		}
		err = release()
	}
	if err != nil {
		p.failf("cannot wait for start_app: %v", err)
	}
}

// checkSockets fails the run if a stopped node has left a socket open.
func (p *process) checkSockets() {
	time.Sleep(time.Millisecond + p.world.conditions.stallMax) // net/http closes connections in goroutines of their own
	if open := p.host.Sockets(); len(open) > 0 {
		p.failf("has stopped, and has left open: %s", strings.Join(open, ", "))
	}
}

// resume ends a pause, if there is one.
func (p *process) resume() {
	p.node.paused.CompareAndSwap(p, nil)
	p.goroutines.Resume()
}

func (p *process) stop() {
	p.resume()
	p.terminate()
	<-p.ended
}

// abandon disconnects the process and lets it stop in isolation, because Go cannot kill goroutines.
func (p *process) abandon(disconnect func()) {
	p.abandoned.Store(true)
	disconnect()
	p.resume()
	p.terminate()
}

// betweenRuns marks an error that occurred while a node was starting, or stopping to rejoin as a
// standby. Only then may a full disk end the process.
type betweenRuns struct{ error }

// exit ends the process after a fatal error, which fails the run unless a fault explains it.
func (p *process) exit(err error) {
	if p.abandoned.Load() {
		return
	}
	between, ok := errors.AsType[betweenRuns](err)
	refuses := ok && (p.node.MayRefuse || durable.IsFull(between.error))
	if !refuses && !p.node.diskFails.Load() && !p.node.leaving.Load() {
		p.failf("has a fatal error: %v", err)
		return
	}
	p.advice.Store(new(err.Error()))
	p.world.Eventf("%s exits: %v", p.node.Name, err)
	p.abandon(p.host.Crash)
	p.lastDisk.CompareAndSwap(nil, p.disk.Restart())
	p.disk.Repair() // Pebble would repeat a failing flush without a pause, and so stop time
}

// diskAtExit returns the disk without anything that the process has written after its exit.
func (p *process) diskAtExit() *pagecache.Disk { return cmp.Or(p.lastDisk.Load(), p.disk) }

func (p *process) failf(format string, args ...any) {
	if !p.abandoned.Load() {
		p.world.Errorf(p.node.Name+" "+format, args...)
	}
}

// Write receives one line of the node's log.
func (p *process) Write(line []byte) (int, error) {
	if p.abandoned.Load() {
		return len(line), nil
	}
	text := strings.TrimSpace(string(line))
	p.world.journal.log(p.world.elapsed(), p.node.Name, text)
	if strings.Contains(text, "understudy ") {
		p.advice.Store(&text)
	}
	if strings.Contains(text, "this node replaces a removed node") {
		_, id, _ := strings.Cut(text, " node=")
		p.node.successor.Store(numberIn(id))
	}
	if strings.Contains(text, `error="panic: `) { // the node recovers from panics, so only its log shows them
		p.failf("has panicked: %s", text)
	}
	return len(line), nil
}

// gauges keeps the real host's memory and disk from raising alarms.
func (n *Node) gauges() alarm.Reading {
	r := alarm.Reading{MemoryUsed: 1 << 30, MemoryTotal: 16 << 30, DiskFree: 1 << 40, DiskTotal: 1 << 40}
	if n.diskBytes > 0 {
		usage := n.diskUsage()
		r.DiskFree = usage.AvailBytes
		r.DiskTotal = usage.TotalBytes
	}
	if n.isLowOn("memory") {
		r.MemoryUsed = r.MemoryTotal
	}
	if n.diskFull.Load() || n.isLowOn("disk") {
		r.DiskFree = 0
	}
	return r
}

func withoutTime(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 && a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}
