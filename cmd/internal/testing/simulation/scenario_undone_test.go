package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/diskfault"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// The fault strikes any number of nodes, of which one may be behind. Any of them then start, several times.
func TestADiskFaultThatIsUndoneLosesNothing(t *testing.T) {
	Run(t, 12, func(w *World) {
		random := w.Random("undone fault")
		s := newStock(w, Pick(random, []int{1, 1, 2, 3, 3, 3}), random.IntN(3) == 0, random.IntN(2) == 0).fill()
		var older undoableFault
		if w.seed%3 == 0 {
			older = s.olderParts(w.seed/3, random)
		}
		if len(s.Nodes) == 3 && random.IntN(2) == 0 {
			s.leaveBehind(s.Nodes[2])
		}
		s.poweredOff = endAll(s.Nodes, random)
		fault := pickUndoableFault(random)
		if older != nil {
			fault = older
		} else if w.seed%6 == 1 {
			fault = missingTogether(w.seed/6, random)
		}
		var undo []func()
		for _, n := range s.Nodes[:Pick(random, []int{1 + random.IntN(len(s.Nodes)), len(s.Nodes)})] {
			n.MayRefuse = true
			undo = append(undo, fault(n))
		}
		first := s.Nodes[0]
		before := first.disk.Restart()
		for range 1 + random.IntN(3) {
			for _, n := range s.Nodes {
				if n == first || random.IntN(4) > 0 {
					n.Start()
				}
			}
			time.Sleep(Between(random, 0, Pick(random, []time.Duration{2, 6, 6, 12, 70})*time.Second))
			endAll(s.Nodes, random)
		}
		s.wantNoLessToRecover(first, before)
		w.Eventf("the fault is undone")
		for i, undo := range undo {
			undo()
			s.Nodes[i].MayRefuse = false
		}
		s.Start()
		s.awaitAll(s.Nodes...)
		s.add(first, 1)
	})
}

// leaveBehind stops a node, and lets the others confirm more messages.
func (s *stock) leaveBehind(n *Node) {
	n.Stop()
	time.Sleep(time.Second)
	s.world.Await("the others serve", func() error { return s.world.Operator.Ready(s.Running()...) })
	s.add(s.Running()[0], 5)
	time.Sleep(2 * time.Second)
}

func endAll(nodes []*Node, random *rand.Rand) (poweredOff []*Node) {
	for _, n := range nodes {
		powerOff := func() {
			n.PowerOff()
			poweredOff = append(poweredOff, n)
		}
		Pick(random, []func(){n.Stop, n.Stop, n.Kill, powerOff})()
	}
	return poweredOff
}

// wantNoLessToRecover fails the run if a recovery of a stopped node loses a message that it would have kept from an
// earlier copy of the volume.
func (s *stock) wantNoLessToRecover(n *Node, earlier *pagecache.Disk) {
	lost := s.recoverCopy(n, n.disk).missing
	if lost == nil {
		return
	}
	lostAnyway := s.recoverCopy(n, earlier).missing
	if lost = slices.DeleteFunc(lost, func(m stocked) bool { return slices.Contains(lostAnyway, m) }); len(lost) > 0 {
		s.world.Errorf("since its starts, a recovery of %s also loses %v", n.Name, lost)
	}
}

// Each seed takes one kind of fault to every file and directory. The log is complete, so only damage to the log, or to
// a stream's file, may cost messages.
func TestRecoverHandlesEachFaultInEachFile(t *testing.T) {
	RunVariants(t, len(fileFaults), func(w *World) {
		random := w.Random("faults")
		kind := fileFaults[w.seed%uint64(len(fileFaults))]
		s := newStock(w, 1, w.seed%2 == 0, false).fill()
		n := s.Nodes[0]
		endAll(s.Nodes, random)
		names, err := diskfault.FilesBelow(n.disk, dataDir)
		w.Must("list the files", err)
		if kind == diskfault.Remove {
			names = append(names, dataDirs...)
		}
		for _, name := range names {
			disk := n.disk.Restart()
			var fault diskfault.Fault
			if kind == diskfault.Remove {
				fault, err = diskfault.Hide(disk, name)
			} else {
				fault, err = diskfault.Inflict(disk, name, kind, random)
			}
			w.Must("damage the file", err)
			if fault.Text != "" {
				w.Eventf("the copy has %s", fault.Text)
				if err := s.recoverCopy(n, disk).validate(name); err != nil {
					w.Errorf("with %s: %v", fault.Text, err)
				}
			}
		}
	})
}

// validate returns an error unless the recovery has lost only what the damaged file explains, and has admitted that.
func (r recovery) validate(damaged string) error {
	inLog := strings.HasSuffix(damaged, ".seg") || strings.HasSuffix(damaged, datadir.LogDir)
	ofQueue := slices.DeleteFunc(slices.Clone(r.missing), func(m stocked) bool { return m.queue == "stream" })
	switch {
	case r.refusal != nil:
		return r.refusal
	case r.missing == nil, strings.Contains(damaged, datadir.StreamsDir) && len(ofQueue) == 0 && r.listedOfStreams() == len(r.missing):
		return nil
	case inLog && (r.report.End || r.report.Entries != nil || len(r.report.Messages) == len(r.missing)):
		return nil
	}
	return fmt.Errorf("the recovery loses %v, and reports %+v", r.missing, r.report)
}

func (r recovery) listedOfStreams() (messages int) {
	for _, gap := range r.report.Streams {
		messages += int(gap.Last-gap.First) + 1
	}
	return messages
}

func TestReadsThatFailForAWhileCostNoNodeItsData(t *testing.T) {
	failures := readFailures(dataDir)
	RunVariants(t, 2*len(failures), func(w *World) {
		failure := failures[int(w.seed/2)%len(failures)]
		s := newStock(w, 1+2*int(w.seed%2), w.seed%3 == 0, false).fill()
		n := s.Nodes[0]
		undo := failingReads(failure)(n)
		time.Sleep(50 * time.Second)
		if failure.Err == syscall.EACCES {
			n.awaitText("/api/problems", "give user id")
		}
		if found := n.timesLogged("a file is damaged"); found > 0 && (failure.Err != syscall.EIO || failure.Flaky) {
			w.Errorf("%d files count as damaged", found)
		}
		undo()
		s.awaitAll(n)
		n.awaitIntact()
		if n.timesLogged(setsAside) > 0 {
			w.Errorf("the node has given up intact data")
		}
	})
}

func (n *Node) awaitIntact() {
	n.world.Await(n.Name+" reports no damage", func() error {
		var problems []api.Problem
		err := n.world.Operator.Get(n, "/api/problems", &problems)
		for _, p := range problems {
			if p.ID == api.ProblemDiskDamaged || p.ID == api.ProblemFileUnreadable {
				return errors.New(p.Why)
			}
		}
		return err
	})
}

func TestABadBlockHeals(t *testing.T) {
	Run(t, 6, func(w *World) {
		random := w.Random("bad block")
		s := newStock(w, 3, w.seed%2 == 0, false).fill()
		n := s.Nodes[0]
		if random.IntN(3) > 0 {
			endAll(s.Nodes[:1], random)
		}
		text, err := diskfault.Strike(n.disk, dataDirs[w.seed%3], diskfault.BadBlock, random)
		w.Must("damage a file", err)
		w.Eventf("the volume has %s", text)
		n.Start()
		time.Sleep(45 * time.Second)
		n.awaitIntact()
		n.Stop()
		if r := s.recoverCopy(n, n.disk); r.missing != nil {
			w.Errorf("the node's own files lack %v", r.missing)
		}
	})
}

// The other nodes are lost at some moment between the decision and the end of the new copy.
func TestRecoverUsesTheDataThatWasSetAside(t *testing.T) {
	Run(t, 3, func(w *World) {
		s := newStock(w, 3, w.seed%2 == 0, false).fill()
		n := s.Nodes[0]
		n.Stop()
		_, err := diskfault.Hide(n.disk, dataDir+"/"+datadir.StoreDir)
		w.Must("remove the store", err)
		n.slowSyncs.Store(int64(20 * time.Millisecond))
		n.Start()
		var copies []*pagecache.Disk
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond << len(copies)) {
			if _, err := n.disk.Stat(dataDir + "/" + datadir.DamagedDir); err == nil {
				copies = append(copies, n.disk.Cut())
			}
		}
		n.awaitIntact()
		copies = append(copies, n.disk.Cut()) // the new copy must be durable once the old one is gone
		stopAll(s.Nodes...)
		if len(copies) < 5 {
			w.Errorf("only %d copies have data that was set aside", len(copies))
		}
		for _, disk := range copies {
			if r := s.recoverCopy(n, disk); r.missing != nil {
				w.Errorf("the recovery loses %v: %v", r.missing, r.refusal)
			}
		}
	})
}

func TestTheBestCopyWaitsAndSaysWhy(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := newStock(w, 3, false, false).fill()
		best, behind := s.Nodes[0], s.Nodes[2]
		s.leaveBehind(behind)
		stopAll(s.Nodes...)
		fault, err := diskfault.Hide(best.disk, dataDir+"/"+datadir.StoreDir)
		w.Must("remove the store", err)
		best.Start()
		behind.Start()
		time.Sleep(15 * time.Second)
		w.Must("read the reason", best.shows("/health/ready", false, "store is missing", "node 2 does not respond", "understudy recover"))
		w.Must("put the store back", fault.Undo(best.disk))
		s.awaitAll(best, behind)
	})
}

// One of five nodes is down. Another has lost the state of one group, and a second group needs it for its quorum.
func TestANodeGivesUpOnlyItsDamagedGroup(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := &stock{Site: startSiteOfGroups(w, 5, 2)}
		groups := s.Nodes[0].awaitLayout(threeAmong(s.Nodes), sharedBy(s.Nodes))
		s.vhosts = s.vhostPerGroup()
		s.add(s.Nodes[0], 5)
		var shared, down *Node
		for _, id := range groups[1].Voters {
			if slices.Contains(groups[0].Voters, id) {
				shared = s.nodeWithID(id)
			} else {
				down = s.nodeWithID(id)
			}
		}
		down.Stop()
		time.Sleep(3 * time.Second)
		shared.evacuate(1)
		shared.Kill()
		tables, err := diskfault.FilesBelow(shared.disk, dataDir+"/"+datadir.StoreDir)
		w.Must("list the store", err)
		tables = slices.DeleteFunc(tables, func(name string) bool { return !strings.HasSuffix(name, ".sst") })
		w.Must("remove the group's table", shared.disk.Remove(tables[len(tables)-1]))
		shared.Start()
		s.awaitAll(shared)
		if shared.timesLogged("sets its damaged replicas aside") != 1 {
			w.Errorf("the node has not given up the damaged group alone")
		}
		shared.awaitIntact()
		shared.Stop()
		if r := s.recoverCopy(shared, shared.disk); r.missing != nil {
			w.Errorf("the node's own files lack %v", r.missing)
		}
	})
}
