package startup

import (
	"errors"
	"fmt"
	"net"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
)

// Decide returns the plan for a node's start, or the next question that it must ask. It depends on nothing but its arguments.
//
// A node with data resumes. An empty one takes any place that an existing cluster has given it. Otherwise it would begin a
// cluster, and rules.go has every objection to that, with the step that the node takes instead.
func Decide(s Settings, d Directory, a Answers) Plan { return (&facts{s: s, d: d, a: a}).decide() }

// facts are the arguments of Decide.
type facts struct {
	s      Settings
	d      Directory
	a      Answers
	waived rule // set by the model, to show that each rule is needed
}

func (f *facts) decide() Plan {
	p := f.configured()
	switch {
	case p.State == Refuse:
	case f.d.Node != 0:
		p = f.resume(p)
	default:
		p = f.fill(p)
	}
	// Loading an old snapshot would begin another history under the cluster's id. A crash may follow the join.
	p.DiscardSeed = f.d.Seed != "" && (p.State == Join || f.d.Joined)
	return p
}

// fill returns the plan of an empty node.
func (f *facts) fill(p Plan) Plan {
	if placed, ok := f.placed(p); ok {
		return placed
	}
	p.State = f.beginning(p.Node)
	if broken := f.objections(&p) &^ f.waived; broken != 0 {
		return f.instead(p, broken.first())
	}
	if p.State == Seed { // a snapshot has one member, which adds the others
		p.aloneAt(p.Node, p.Address())
	}
	p.Provisional = p.State == Found && p.Discovery != nil && (p.Discovery.Size > 1 || f.a.Discovered.Unlisted)
	return p
}

func (f *facts) asked(q Question) bool { return f.a.Asked&q != 0 }

// orchestrated reports whether all nodes have the same settings apart from an ordinal. Such a node takes the id of a
// successor if its own was removed.
func (s *Settings) orchestrated() bool { return s.Sites || (s.Members != nil && s.Join != nil) }

// configured returns the plan that the settings and the directory give before any answer.
func (f *facts) configured() Plan {
	s, d := &f.s, &f.d
	p := Alone(s.Node, s.Peer, s.Groups)
	p.Primary = f.primary()
	p.Standby = s.Standby
	p.Inherits = s.Standby || s.SeedNode != 0 || s.Invited || f.a.Verdict == OtherSiteServes
	p.MayHaveGrown = p.MayHaveGrown || len(d.Rejoin.Peers) > 0
	switch {
	case d.Rejoin.Node != 0 && d.Node != 0: // the rejoin replaces the settings of the former primary
		p.aloneAt(d.Rejoin.Node, d.Rejoin.Address)
		p.Standby = false
		p.Inherits = true
	case s.Sites && (d.Node == 0 || d.BeganAlone): // with all listed members, it would wait for nodes that wait to join it
	case s.Members != nil:
		p.Members = s.Members
		if d.Cluster == "" {
			p.Watch = s.Join
		}
	default:
		p.Join = s.Join
		if s.Discovery != nil {
			return f.discovering(p)
		}
	}
	return p
}

// primary returns the other site. A rejoin's addresses are newer than the settings, unless it has found them there.
func (f *facts) primary() Primary {
	p, learnt := f.s.Primary, &f.d.Rejoin
	if learnt.Sources != nil && p.TokenFile == "" { // a cluster that has only been a primary presents its own token
		p.TokenFile = f.s.FenceTokenFile
	}
	if learnt.Sources != nil && (learnt.Overrides || p.Addresses == nil) {
		p.Addresses = learnt.Sources
	}
	if p.Addresses == nil {
		p.Addresses = f.d.Follows
	}
	return p
}

// discovering gives a node with RabbitMQ's configuration its id and its address. A standby has a fixed list of members instead.
func (f *facts) discovering(p Plan) Plan {
	d, names := &f.d, *f.s.Discovery
	if d.DefaultPort && len(names.Nodes) > 0 && names.Founder == "" { // the members' addresses have that port
		names.Port = discovery.DefaultPort
		names.Address = net.JoinHostPort(discovery.Host(names.Name), names.Port)
		if f.s.PeerIsRabbitMQ {
			p.Peer = net.JoinHostPort(hostOf(p.Peer), names.Port)
		}
	}
	members, id, fixed := names.Fixed()
	switch {
	case p.Inherits && d.Node == 0 && !fixed:
		return p.end(Refuse, errors.New("a standby's nodes are not discovered: set cluster, node-id and peer"))
	case p.Inherits && names.Size > 1 && fixed && (d.Node == 0 || d.Node == id):
		p.Node, p.Members = id, members
	case d.Node == 0:
		p.aloneAt(p.Node, names.Address)
	default:
		p.aloneAt(d.Node, names.Address)
	}
	if !p.Inherits {
		p.Discovery = &names
	}
	return p
}

// resume returns the plan of a node whose directory has an identity.
func (f *facts) resume(p Plan) Plan {
	s, d := &f.s, &f.d
	if d.Rejoin.Groups != 0 {
		p.Groups = d.Rejoin.Groups
	}
	if d.Joined || d.JoinedBefore { // the cluster's number overrides the setting
		p.Groups = d.Groups
	}
	p.Unattended = d.Joined && s.Invited
	switch {
	case d.Rejoin.Node != 0:
	case s.Invited && !d.Joined && !d.Paired && d.Rejoin.Sources == nil:
		return p.end(Refuse, errors.New("--pair-file: the data directory has the data of a cluster that is not paired, "+
			"and a standby must start empty: remove --pair-file, or use an empty --data directory"))
	case s.orchestrated() && (d.Joined || d.JoinedBefore): // its members are on disk, and the settings may not list its id
		if sameOrdinal(d.Node, s.Node) {
			p.Node = d.Node
		}
		p.aloneAt(p.Node, p.Peer)
		if d.Joined {
			p.Join, p.Watch = s.Join, nil
			p.Standby = false
			p.Unattended = true
		}
	case s.Invited: // the first node has begun alone, and has added the others
		p.aloneAt(p.Node, p.Address())
	}
	switch {
	case d.Seed == "", d.Joined:
	case f.a.SeedCalled.ID != 0:
		return f.joinedAtSeedsCall(p)
	case f.objections(&p)&^f.waived&seedAwaitsCallers != 0:
		return p.ask(AskSeedCallers)
	}
	return p
}

// placed returns the plan of an empty node that an existing cluster has given a place.
func (f *facts) placed(p Plan) (_ Plan, ok bool) {
	switch a := &f.a; {
	case a.Admitted.ID != 0:
		p = f.joining(p)
		return p.joined(a.Admitted, p.Address()), true
	case a.Discovered.ID != 0:
		return p.joined(a.Discovered, p.Address()), true
	case a.SeedCalled.ID != 0:
		return f.joinedAtSeedsCall(p), true
	case a.Called.ID == 0:
		return p, false
	case a.Called.ID != p.Node && (!f.s.orchestrated() || !sameOrdinal(a.Called.ID, p.Node)):
		return p.end(Refuse, fmt.Errorf("cluster %s expects its node %d at this peer address: start with --node-id %[2]d, "+
			"or choose another --peer", a.Called.Cluster, a.Called.ID)), true
	}
	p.Join = f.s.Join
	p.Unattended = true
	return p.joined(f.a.Called, p.Peer), true
}

func (f *facts) joinedAtSeedsCall(p Plan) Plan {
	return p.joined(discovery.Place{Cluster: f.d.Seed, ID: p.Node, Groups: f.a.SeedCalled.Groups}, p.Address())
}

// joining describes a node that asks the cluster at some URLs to add it.
func (f *facts) joining(p Plan) Plan {
	p.Join = f.s.Join
	if f.s.Sites {
		p.Join = f.a.Site
	}
	if f.s.orchestrated() {
		p.aloneAt(Successor(p.Node, f.a.Listed.Removed), p.Peer)
	}
	p.Unattended = f.s.orchestrated() || f.s.Invited
	return p
}

// beginning returns the kind of cluster that an empty node would begin.
func (f *facts) beginning(node uint64) State {
	switch s := &f.s; {
	case f.d.Seed != "", s.SeedNode == node, s.Invited, f.a.Verdict == OtherSiteServes:
		return Seed
	case s.Standby:
		return Standby
	}
	return Found
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // the settings were validated
	return host
}
