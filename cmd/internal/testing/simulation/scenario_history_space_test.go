package simulation

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/replication"
)

const (
	smallDiskBytes    = 12 << 20
	smallSegmentBytes = 256 << 10
)

// diskUsage returns the usage of a node's disk, if that has a size.
func (n *Node) diskUsage() vfs.DiskUsage {
	usage, _ := n.disk.GetDiskUsage(dataDir) // no fault fails this call
	return usage
}

// startOnSmallDisk starts a single node, and passes more than its disk's size through a queue.
func startOnSmallDisk(w *World, site string, historyBytes int64) (*Node, scriptedClient) {
	n := w.addSiteOfGroups(site, 1, 1).Nodes[0]
	n.diskBytes = smallDiskBytes
	n.Config.DiskFreeMin = "3MiB"
	n.Config.HistoryBytes = historyBytes
	n.TuneRaft = func(o *replication.Options) {
		o.SegmentBytes = smallSegmentBytes
		o.CheckpointBytes = smallSegmentBytes
	}
	n.Start()
	w.AwaitReady()
	c := n.openClient("")
	c.declare("classic", "q")
	for range smallDiskBytes / smallSegmentBytes {
		for range 5 {
			c.store("q", strings.Repeat("x", 60<<10))
		}
		n.mustSubmit(http.MethodDelete, "/api/queues/%2F/q/contents", "")
		time.Sleep(500 * time.Millisecond)
	}
	return n, c
}

// fill publishes until the node blocks the publisher, and returns the number of confirms.
func (c scriptedClient) fill(queue string) (confirmed int) {
	for ; ; confirmed++ {
		select {
		case <-c.send(queue, strings.Repeat("x", 60<<10)).Done():
			time.Sleep(600 * time.Millisecond) // the node evaluates its alarms
		case <-time.After(5 * time.Second):
			return confirmed
		}
	}
}

func TestABacklogBlocksPublishersNoEarlierWithTheHistory(t *testing.T) {
	confirmed := map[int64]int{}
	for _, bytes := range []int64{0, replication.HistorySpareDisk} {
		Run(t, 1, func(w *World) {
			n, c := startOnSmallDisk(w, "a", bytes)
			if used := n.diskUsage().UsedBytes; (used > smallDiskBytes/2) != (bytes != 0) {
				w.Errorf("with history-bytes %d the drained node uses %d bytes", bytes, used)
			}
			confirmed[bytes] = c.fill("q")
			if log := n.samples()["understudy_log_bytes"]; log > float64(confirmed[bytes]*64<<10+4*smallSegmentBytes) {
				w.Errorf("the log has %v bytes for %d messages", log, confirmed[bytes])
			}
			n.mustSubmit(http.MethodDelete, "/api/queues/%2F/q/contents", "")
			c.store("q", "the purge has ended the alarm")
		})
	}
	if without, with := confirmed[0], confirmed[replication.HistorySpareDisk]; with < without || without < 100 {
		t.Errorf("the disk takes %d messages with the history, and %d without it", with, without)
	}
}

// watchedDisk counts how often each file is opened for reading.
type watchedDisk struct {
	vfs.FS
	opened map[string]int
}

func (d watchedDisk) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	d.opened[name]++
	return d.FS.Open(name, options...)
}

func TestThePlanOfARecoveryDoesNotReadTheHistory(t *testing.T) {
	Run(t, 1, func(w *World) {
		n, _ := startOnSmallDisk(w, "a", replication.HistorySpareDisk)
		time.Sleep(5 * time.Second) // the node records the last retired segments
		o := n.stoppedOptions()
		disk := watchedDisk{o.FS, map[string]int{}}
		o.FS = disk
		plan, err := node.PlanRecovery(context.Background(), o, "")
		w.Must("state the loss", err)
		logDir := path.Join(n.Config.Data, datadir.LogDir)
		files, err := n.disk.List(logDir)
		w.Must("list the log", err)
		// The check of the directory's format opens each segment once.
		unread := slices.DeleteFunc(files, func(name string) bool { return disk.opened[path.Join(logDir, name)] > 1 })
		if len(unread) < 10 || plan.CompleteUntil == 0 {
			w.Errorf("the plan is %+v, and only these files were not read: %v", plan, unread)
		}
	})
}

func TestTheHistoryGivesItsSpaceToOtherFilesAndFollowsAReload(t *testing.T) {
	Run(t, 1, func(w *World) {
		n, c := startOnSmallDisk(w, "a", replication.HistorySpareDisk)
		awaitUsed := func(when string, limit uint64) {
			w.Await(when+" the history shrinks", func() error {
				if used := n.diskUsage().UsedBytes; used > limit {
					return fmt.Errorf("the disk has %d bytes", used)
				}
				return nil
			})
		}
		n.awaitText("/api/status", `"cause":"disk"`)
		f, err := n.disk.Create(path.Join(n.Config.Data, "other"), vfs.WriteCategoryUnspecified)
		w.Must("create another file", err)
		_, err = f.WriteAt([]byte{0}, 3<<20)
		w.Must("extend the file", err)
		for range 20 {
			if n.samples()["rabbitmq_alarms_free_disk_space_watermark"] != 0 {
				w.Errorf("the history has caused an alarm")
			}
			time.Sleep(100 * time.Millisecond)
		}
		awaitUsed("beside another file", 9<<20)
		c.store("q", "a message")

		smaller := n.Config
		smaller.HistoryBytes = 1 << 20
		reload := n.reloadTo(smaller)
		w.Must("reload", reload(n))
		awaitUsed("after a reload", 6<<20)
		n.awaitText("/api/status", `"cause":"history-bytes"`)
		samples := n.samples()
		limit, reach := samples["understudy_history_limit_bytes"], samples["understudy_history_reach_seconds"]
		if limit != 1<<20 || reach > 60 {
			w.Errorf("the history reaches back %v s in %v bytes", reach, limit)
		}

		smaller.HistoryHours = 0
		w.Must("reload", n.reloadTo(smaller)(n))
		n.awaitText("/api/status", `"cause":"off"`)
		n.awaitText("/api/status", `"history_seconds":0`)
		n.mustRefuse(http.MethodGet, "/api/message-history/%2F", "", "history is off")
	})
}

func TestANodeGivesUpItsHistoryToStartOnAFullDisk(t *testing.T) {
	Run(t, 1, func(w *World) {
		n, c := startOnSmallDisk(w, "a", replication.HistorySpareDisk)
		c.store("q", "a message")
		time.Sleep(3 * time.Second) // the node saves the history's extent
		n.Stop()
		n.diskBytes = n.diskUsage().UsedBytes
		n.TuneRaft = func(o *replication.Options) {
			o.SegmentBytes = smallSegmentBytes
			if free := n.diskUsage().AvailBytes; free < n.diskBytes/2 {
				w.Errorf("the log is opened with %d free bytes", free)
			}
		}
		n.Start()
		w.AwaitReady()
		if bodies := n.openClient("").take("q", 1, 1); bodies[0] != "a message" {
			w.Errorf("the queue has %q", bodies)
		}
	})
}

func TestTheStatusHasTheReachOfEveryNodesHistory(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		time.Sleep(4 * time.Second)
		for _, n := range mustGet[api.Status](s.Nodes[0], "/api/status").Nodes {
			if h := n.History; h == nil || h.Seconds != 24*60*60 || h.Cause != "" {
				w.Errorf("%s has the history %+v", n.Name, h)
			}
		}
	})
}
