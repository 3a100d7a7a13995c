package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/atrest"
)

// A command is one step of a simulated operator's task, such as draining a node. It may be sent to
// any node, and may be repeated.
type command func(at *Node) error

// request returns the command that sends one request.
func request(method, path string, body any) command {
	return func(at *Node) error { return at.world.Operator.Call(at, method, path, body, nil) }
}

// once returns a command that is not repeated, because the cluster may refuse it.
func once(c command) command {
	return func(at *Node) error {
		if err := c(at); err != nil {
			at.world.Eventf("the operator gives up: %v", err)
		}
		return nil
	}
}

// operate runs commands in the background. It repeats each at one node after the other until it
// succeeds. The returned function waits for the last one.
func operate(w *World, random *rand.Rand, name string, nodes []*Node, commands ...command) (await func()) {
	w.Eventf("the operator begins to %s", name)
	var state atomic.Pointer[error]
	state.Store(new(errors.New("the first command has not returned")))
	var abandoned atomic.Bool
	w.Cleanup(func() { abandoned.Store(true) })
	turn := random.IntN(len(nodes))
	w.running.Go(func() {
		for len(commands) > 0 && !abandoned.Load() {
			if err := commands[0](nodes[turn%len(nodes)]); err != nil {
				state.Store(&err)
				turn++
				time.Sleep(pollInterval)
			} else {
				commands = commands[1:]
			}
		}
		state.Store(new(error))
	})
	return func() { w.Await("the operator has managed to "+name, func() error { return *state.Load() }) }
}

// anyNode returns a copy of the target site's nodes, to which the simulated operator may send
// commands.
func anyNode(w *World) []*Node { return slices.Clone(w.Target().Nodes) }

// alone runs an operator's task, such as a drain, unless another of its kind is under way.
func alone(w *World, kind string, begin func(*Site) (end func())) (end func()) {
	s := w.Target()
	if s.busy[kind] {
		return nothing
	}
	s.busy[kind] = true
	finish := begin(s)
	return func() {
		finish()
		s.busy[kind] = false
	}
}

func memberPath(n *Node) string { return fmt.Sprint("/api/cluster/members/", n.Config.NodeID) }

// drained returns the command that succeeds once a node is empty, or is not being drained.
func drained(n *Node) command {
	return func(at *Node) error {
		var drain api.Drain
		if err := n.world.Operator.Get(at, memberPath(n)+"/drain", &drain); err != nil {
			return err
		}
		if drain.Draining && !drain.Done {
			return fmt.Errorf("%s reports the drain %+v", at.Name, drain)
		}
		return nil
	}
}

// DrainNode is the operation that empties a node if the cluster agrees, and then cancels the drain.
func DrainNode(w *World, random *rand.Rand) (end func()) {
	return alone(w, "placement", func(s *Site) func() {
		n := Pick(random, s.Nodes)
		path := memberPath(n) + "/drain"
		drain := operate(w, random, "drain "+n.Name, anyNode(w), once(request(http.MethodPost, path, nil)), drained(n))
		return func() {
			drain()
			operate(w, random, "end the drain of "+n.Name, slices.Clone(s.Nodes), request(http.MethodDelete, path, nil))()
		}
	})
}

// ReplaceNode is the operation of "understudy nodes replace". Other faults may strike both nodes.
func ReplaceNode(w *World, random *rand.Rand) (end func()) {
	return alone(w, "placement", func(s *Site) func() {
		old := Pick(random, s.Nodes)
		next := s.AddJoiner()
		next.Config.Role = old.Config.Role
		next.Config.Zone = old.Config.Zone
		next.Config.ReplaceAfterSeconds = old.Config.ReplaceAfterSeconds
		next.Config.EncryptionKeyFile = old.Config.EncryptionKeyFile
		if old.Config.Link != "" {
			next.ServeLink()
		}
		next.Start()

		commands := []command{func(*Node) error { return w.Operator.Get(next, memberPath(next)+"/drain", nil) }}
		if next.Config.Role != config.RoleProxy {
			commands = append(commands, request(http.MethodPost, memberPath(next)+"/promote", nil))
		}
		leave := func(*Node) error {
			old.leaving.Store(true)
			return nil
		}
		redirect := func(*Node) error {
			for _, port := range []string{amqpPort, stompPort, mqttPort} {
				w.successors.Store(old.Name+port, next.Name+port)
			}
			return nil
		}
		drain := fmt.Sprint(memberPath(old), "/drain?replaced_by=", next.Config.NodeID)
		commands = append(commands, redirect, request(http.MethodPost, drain, nil), drained(old),
			leave, request(http.MethodDelete, memberPath(old), nil))
		isOld := func(n *Node) bool { return n == old }
		replace := operate(w, random, "replace "+old.Name+" by "+next.Name, slices.DeleteFunc(anyNode(w), isOld), commands...)
		return func() {
			replace()
			old.Stop()
			s.Nodes = slices.DeleteFunc(s.Nodes, isOld)
		}
	})
}

// onSomeGroup returns an operator command that picks a random Raft group from the node's listing,
// and calls do with it. A failure is not retried.
func onSomeGroup(random *rand.Rand, do func(at *Node, g api.Group) error) command {
	return once(func(at *Node) error {
		var groups []api.Group
		if err := at.world.Operator.Get(at, "/api/groups", &groups); err != nil {
			return err
		}
		g := Pick(random, groups)
		if len(g.Voters) == 0 {
			return fmt.Errorf("%s knows no voter of group %d", at.Name, g.Group)
		}
		return do(at, g)
	})
}

// MoveReplica is the operation that moves a replica by hand, and sometimes cancels the move.
func MoveReplica(w *World, random *rand.Rand) (end func()) {
	nodes := anyNode(w)
	return operate(w, random, "move a replica", nodes, onSomeGroup(random, func(at *Node, g api.Group) error {
		targets := slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return slices.Contains(g.Voters, n.Config.NodeID) })
		if len(targets) == 0 {
			return fmt.Errorf("every node has a replica of group %d", g.Group)
		}
		move := api.NewMove{Group: g.Group, From: Pick(random, g.Voters), To: Pick(random, targets).Config.NodeID}
		w.Eventf("the operator asks for the move %+v", move)
		if err := request(http.MethodPost, "/api/cluster/moves", move)(at); err != nil || random.IntN(3) > 0 {
			return err
		}
		time.Sleep(Between(random, 0, 300*time.Millisecond))
		return request(http.MethodDelete, fmt.Sprint("/api/cluster/moves/", g.Group), nil)(at)
	}))
}

// TransferLeader is the operation that gives a group another leader.
func TransferLeader(w *World, random *rand.Rand) (end func()) {
	return operate(w, random, "transfer a leadership", anyNode(w), onSomeGroup(random, func(at *Node, g api.Group) error {
		return request(http.MethodPost, "/api/cluster/transfer-leader", api.Transfer{Group: g.Group, ID: Pick(random, g.Voters)})(at)
	}))
}

// ChangeReplicas is the operation that switches the default placement rule between three and five
// replicas.
func ChangeReplicas(w *World, random *rand.Rand) (end func()) {
	return alone(w, "placement", func(s *Site) func() {
		rule := placementRule{Replicas: 5}
		if s.rules["default"].Replicas == 5 {
			rule.Replicas = 3
		}
		return operate(w, random, fmt.Sprintf("ask for %d replicas", rule.Replicas), anyNode(w), s.setRule("default", rule))
	})
}

// AddGroup is the operation that adds Raft groups to the default placement rule, unless it has
// enough already.
func AddGroup(w *World, random *rand.Rand) (end func()) {
	groups := api.NewGroups{Total: 3 + random.IntN(2)}
	return operate(w, random, "add groups", primaryNodes(w), once(request(http.MethodPost, "/api/groups", groups)))
}

// ChangePolicy is the operation that sets a policy in every vhost, with a limit that no workload
// reaches.
func ChangePolicy(w *World, random *rand.Rand) (end func()) {
	limit := map[string]int{"max-length-bytes": 1<<30 + random.IntN(1000)}
	policy := map[string]any{"pattern": ".*", "apply-to": "queues", "definition": limit}
	var commands []command
	for _, vhost := range append(w.Sites[0].vhosts, "%2F") {
		commands = append(commands, request(http.MethodPut, "/api/policies/"+vhost+"/limit", policy))
	}
	return operate(w, random, "change a policy", w.Nodes(), commands...)
}

// RotateKey is the operation that puts a new key first, rewrites the files, and removes the old key
// once every node says that it can go.
func RotateKey(w *World, random *rand.Rand) (end func()) {
	return alone(w, "keys", func(s *Site) func() {
		old, next := s.keys[0], atrest.NewKey()
		w.Must("add a key", s.writeKeys(next, old))
		rewrite := operate(w, random, "rotate the key", anyNode(w), func(at *Node) error {
			var state api.Encryption
			if err := w.Operator.Get(at, "/api/encryption", &state); err != nil {
				return err
			}
			needed := func(k api.EncryptionKey) bool { return k.Needed && k.ID != next.ID.String() }
			for _, n := range state.Nodes {
				if n.Key != next.ID.String() || slices.ContainsFunc(n.Keys, needed) {
					time.Sleep(time.Second)
					return errors.Join(fmt.Errorf("the old key is in use: %+v", n),
						request(http.MethodPost, "/api/encryption/rewrite", nil)(at))
				}
			}
			return nil
		})
		return func() {
			rewrite()
			w.Must("remove the old key", s.writeKeys(next))
		}
	})
}
