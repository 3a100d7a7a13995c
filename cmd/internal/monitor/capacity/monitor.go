package capacity

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/alarms"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	interval        = 10 * time.Second
	timeShare       = 200 // counting queues and files takes at most 1/timeShare of the time
	largestQueues   = 3
	connectionBytes = 20 << 10 // the memory of an idle connection
)

// Options configure New.
type Options struct {
	Groups      *groups.Set
	Dir         *datadir.Dir
	Disk        *diskspace.Account
	Alarms      *alarms.Service
	Connections func() int
}

// Monitor measures a node's memory and disk.
type Monitor struct {
	o    Options
	last atomic.Pointer[api.Capacity]

	// The rest belongs to the task.
	memory, disk trend
	counts       counts
	countDue     time.Time
}

// counts are the measurements whose cost grows with the node's queues and files.
type counts struct {
	queueMemory      int64
	byMemory, byDisk []api.ResourcePart // the largest queues
	files            []api.ResourcePart
}

// New returns a Monitor, which has no result until its task runs.
func New(o Options) *Monitor { return &Monitor{o: o} }

// Last returns the latest result, or nil. The caller must not change it.
func (m *Monitor) Last() *api.Capacity { return m.last.Load() }

// Task returns the task that measures.
func (m *Monitor) Task() task.Task {
	return task.Every("capacity", interval, func(context.Context) { m.measure() })
}

func (m *Monitor) measure() {
	if began := time.Now(); !began.Before(m.countDue) {
		m.counts = counts{files: m.files()}
		for _, r := range m.o.Groups.Locals() {
			m.counts.addQueues(m.o.Groups, r.ID)
		}
		m.countDue = began.Add(min(timeShare*time.Since(began), shortWindow))
	}
	var c api.Capacity
	if used := int64(m.o.Alarms.Measure().MemoryUsed); used > 0 {
		c.Memory = forecast(&m.memory, used, int64(m.o.Alarms.Metrics().MemoryLimitBytes))
		c.Memory.Queues = append(c.Memory.Queues, m.counts.byMemory...)
		c.Memory.Parts = divide(used, []api.ResourcePart{
			{Name: "queues", Bytes: m.counts.queueMemory},
			{Name: "connections", Bytes: int64(m.o.Connections()) * connectionBytes},
			{Name: "log cache", Bytes: m.o.Groups.Node().Stats().TailBytes},
		})
	}
	if r := m.o.Disk.Read(); r.Total > 0 {
		c.Disk = forecast(&m.disk, max(r.Total-r.Free-r.Borrowed, 0), max(r.Total-r.Floor, 1))
		c.Disk.Quota = r.Quota
		c.Disk.Queues = append(c.Disk.Queues, m.counts.byDisk...)
		c.Disk.Parts = divide(c.Disk.UsedBytes, m.counts.files)
	}
	m.last.Store(&c)
}

// forecast adds a sample to a trend, and returns the resource's use without its parts.
func forecast(t *trend, used, limit int64) *api.ResourceUse {
	t.add(sample{time.Now(), used})
	use := &api.ResourceUse{UsedBytes: used, LimitBytes: limit, Queues: []api.ResourcePart{}}
	rate, known := t.growth()
	if known {
		use.BytesPerSecond = &rate
	}
	if rate > 0 && limit > 0 {
		use.SecondsLeft = new(float64(max(limit-used, 0)) / rate)
	}
	return use
}

func largerFirst(a, b api.ResourcePart) int {
	return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
}

// divide returns the parts that are not empty, and one for the rest of the used bytes.
func divide(used int64, known []api.ResourcePart) []api.ResourcePart {
	for _, p := range known {
		used -= p.Bytes
	}
	parts := append(slices.Clone(known), api.ResourcePart{Name: api.OtherUse, Bytes: used})
	slices.SortFunc(parts, largerFirst)
	return slices.DeleteFunc(parts, func(p api.ResourcePart) bool { return p.Bytes <= 0 })
}

// files returns the sizes of the data directory's larger parts, without the message history.
func (m *Monitor) files() (parts []api.ResourcePart) {
	sizes, _ := m.o.Dir.Usage() // files that cannot be listed count as api.OtherUse
	sizes[datadir.LogDir] -= m.o.Groups.Node().Stats().RetiredBytes
	delete(sizes, datadir.HistoryDir)
	for name, bytes := range sizes {
		if bytes >= 1<<20 {
			parts = append(parts, api.ResourcePart{Name: name, Bytes: bytes})
		}
	}
	return parts
}

// addQueues counts the queues of a group, unless that is stalled.
func (c *counts) addQueues(set *groups.Set, group uint64) {
	var vhosts []core.VhostInfo
	var queues []core.QueueInfo
	set.TryView(group, func(m *core.View) { vhosts = m.Vhosts() })
	for _, v := range vhosts {
		for at := (core.Place{}); !at.Ended(); {
			if !set.TryView(group, func(m *core.View) { queues = m.AppendQueues(queues[:0], v.Name, &at, groups.Portion/4) }) {
				return
			}
			for i := range queues {
				c.addQueue(&queues[i])
			}
		}
	}
}

func (c *counts) addQueue(q *core.QueueInfo) {
	c.queueMemory += int64(q.MemoryBytes)
	if stored := q.ReadyBytes + q.UnacknowledgedBytes; stored > 0 {
		c.byMemory = withLargest(c.byMemory, api.ResourcePart{Name: q.Name, Vhost: q.Vhost, Bytes: int64(q.MemoryBytes)})
		c.byDisk = withLargest(c.byDisk, api.ResourcePart{Name: q.Name, Vhost: q.Vhost, Bytes: int64(stored)})
	}
}

// withLargest adds a queue to the sorted list of the largest ones, if it belongs there.
func withLargest(list []api.ResourcePart, q api.ResourcePart) []api.ResourcePart {
	at, _ := slices.BinarySearchFunc(list, q, largerFirst)
	list = slices.Insert(list, at, q)
	return list[:min(len(list), largestQueues)]
}
