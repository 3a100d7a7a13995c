package replication

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication/durable"
)

// FaultKind says why a running node cannot take part in its cluster. The numbers are sent to peers.
type FaultKind uint8

// The kinds of fault.
const (
	FaultOutdated FaultKind = iota + 1 // the node's log lacks entries that it had acknowledged
	FaultDiverged                      // the node has committed entries that the leader lacks
	_                                  // a kind that no node reports
	FaultRefused                       // the node and this one refuse each other's connections
	FaultAmnesia                       // the node has lost data, and cannot copy it from the others
)

// Fault describes a node that runs but cannot take part, usually because of its data directory.
type Fault struct {
	Kind   FaultKind
	Node   uint64
	Detail string // may be empty
}

// Cause describes the fault in a sentence.
func (f Fault) Cause() string {
	text := "and another node refuse each other's connections"
	switch f.Kind {
	case FaultOutdated:
		text = "lacks entries that it had acknowledged: its data directory was replaced by an older copy or snapshot"
	case FaultDiverged:
		text = "has committed entries that the cluster's leader lacks: the data directory of another node was replaced by an older copy or snapshot"
	case FaultAmnesia:
		text = "has an empty, older or damaged data directory, and cannot safely copy the data from the other nodes"
	}
	if f.Detail != "" {
		text += " (" + f.Detail + ")"
	}
	return fmt.Sprintf("node %d %s", f.Node, text)
}

// Remedy tells the operator how to resolve the fault.
func (f Fault) Remedy() string {
	replace := fmt.Sprintf("run \"understudy nodes delete %d\" and join the node under a new id with an empty data directory", f.Node)
	switch f.Kind {
	case FaultRefused: // either of the two nodes may be misconfigured
		return "Check --data, --node-id and the peer secret of both nodes, and stop any node that was removed from the cluster. " +
			"If they belong to different clusters, keep every data directory until \"understudy queues list\" at each shows which has the messages"
	case FaultAmnesia:
		return "Start the node on its own current data directory. If that is lost, start all other members, " +
			"and the node catches up by itself. If a majority has lost its data, keep the remaining nodes' data directories, " +
			"and follow the remedy that \"understudy problems\" shows there"
	case FaultDiverged:
		return "Keep a copy of this node's data directory. To continue with its history, stop all nodes and run " +
			"\"understudy recover --force-new-cluster\" on it. To give up its entries, " + replace
	}
	return "Start the node on its own current data directory. If that data directory is lost, " + replace
}

func (f Fault) Error() string { return f.Cause() + ". " + f.Remedy() }

// faultFile, in the log's directory, keeps a node with the wrong history out across restarts: its
// vote could elect a leader that lacks confirmed messages. It holds the kind and the detail.
const faultFile = "excluded"

// notMember is the text by which every release marks its refusal of a node outside its cluster.
const notMember = "is not a member of this cluster"

// faults are this node's fault and those that peers have reported. Safe from any goroutine.
type faults struct {
	mu    sync.Mutex
	mine  Fault
	peers map[uint64]FaultKind
}

func (f *faults) own() Fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mine
}

// setOwn records this node's fault unless it already has one, and reports whether it did.
func (f *faults) setOwn(x Fault) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	first := f.mine.Kind == 0
	if first {
		f.mine = x
	}
	return first
}

func (f *faults) peer(id uint64) FaultKind {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.peers[id]
}

func (f *faults) notePeer(id uint64, kind FaultKind) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.peers == nil {
		f.peers = map[uint64]FaultKind{}
	}
	f.peers[id] = kind
}

// ownFault returns the reason why this node cannot take part, or the zero Fault.
func (n *Node) ownFault() Fault {
	f := n.faults.own()
	if groups := n.all(); f.Kind == 0 && len(groups) > 0 {
		if obstacle := groups[0].Status().Durability.Obstacle; obstacle != "" {
			return Fault{FaultAmnesia, n.opts.NodeID, obstacle}
		}
	}
	return f
}

// Faults returns the members, including this node, that run but cannot take part.
func (n *Node) Faults() (list []Fault) {
	if own := n.ownFault(); own.Kind != 0 {
		list = append(list, own)
	}
	for _, id := range n.peers() {
		f := Fault{Kind: n.faults.peer(id), Node: id}
		if refusal, _ := n.wires.Refusal(id); refusal != "" {
			f.Kind = FaultRefused
			f.Detail = refusal
		}
		if f.Kind != 0 {
			list = append(list, f)
		}
	}
	return list
}

// exclude stops all groups of a node whose log contradicts a leader's. The process stays up to
// report the fault.
func (n *Node) exclude(f Fault) {
	if !n.faults.setOwn(f) {
		return
	}
	n.logger.Error("this node no longer takes part in the cluster", "cause", f.Cause(), "remedy", f.Remedy())
	n.tell(event{kind: eventCall, call: func(g *Group) { g.withdraw(f) }})
	if n.log == nil { // a Manual node has no directory
		return
	}
	text := fmt.Sprintf("%d %s", f.Kind, f.Detail)
	if err := durable.Replace(n.opts.FS, n.faultPath(), []byte(text)); err != nil {
		n.logger.Error("the fault cannot be recorded: do not restart this node", "error", err)
	}
}

func (n *Node) faultPath() string { return n.opts.FS.PathJoin(n.opts.Dir, faultFile) }

// loadFault excludes the node again if an earlier process was excluded. A node that has become the
// only member of its groups is the cluster now, and its record is removed.
func (n *Node) loadFault() error {
	text, err := durable.Read(n.opts.FS, n.faultPath(), 1024)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if n.opts.Offline && len(n.peers()) == 0 {
		return durable.Remove(n.opts.FS, n.faultPath())
	}
	f := Fault{Kind: FaultOutdated, Node: n.opts.NodeID}
	var kind string
	if kind, f.Detail, _ = strings.Cut(string(text), " "); kind == fmt.Sprint(FaultDiverged) {
		f.Kind = FaultDiverged
	}
	n.exclude(f)
	return nil
}

// withdraw stops the group because its node is excluded.
func (g *Group) withdraw(f Fault) {
	if g.err == nil {
		g.leader = 0
		g.stop(f)
	}
}

// contradiction checks a leader's message against this node's log. Raft assumes that no leader lacks
// committed entries, and would count this node as a replica of entries that differ.
func (g *Group) contradiction(m *pb.Message) (f Fault, found bool) {
	if m.GetType() == pb.MsgApp && m.GetIndex() < g.commit {
		// Logs that agree on an entry agree on all earlier ones, so the last committed one decides.
		index, term := m.GetIndex(), m.GetLogTerm()
		if n := min(g.commit-index, uint64(len(m.Entries))); n > 0 {
			index, term = index+n, m.Entries[n-1].GetTerm()
		}
		own, err := g.log.Term(index)
		compacted := err != nil && index <= g.last.index
		if (err == nil && term != 0 && own != term) || (compacted && term > g.last.term) {
			detail := fmt.Sprintf("group %d differs at entry %d, and is committed up to entry %d", g.id, index, g.commit)
			return Fault{FaultDiverged, g.env.self, detail}, true
		}
	}
	return Fault{}, false
}
