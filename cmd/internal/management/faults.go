package management

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/replication"
)

// excludedNodes reports members that run but cannot take part.
func excludedNodes(v *view) (list []api.Problem) {
	for _, f := range v.faults {
		name := api.NodeName(f.Node)
		list = append(list, api.Problem{
			ID: api.ProblemNodeExcluded, Severity: api.Critical, Node: name, What: name + " runs, but cannot take part in the cluster",
			Why: "The " + f.Cause() + ".", Remedy: f.Remedy() + ".",
		})
	}
	return list
}

// explained reports whether a problem is only a symptom of a node's exclusion, and its remedy wrong.
func (v *view) explained(p api.Problem) bool {
	return slices.ContainsFunc(v.faults, func(f replication.Fault) bool {
		name := api.NodeName(f.Node)
		return p.ID == api.ProblemNodeSilent && p.Node == name ||
			name == v.node && (p.ID == api.ProblemNodeSilent || p.ID == api.ProblemNoLeader || p.ID == api.ProblemGroupStopped)
	})
}

// misaddressedNode reports a recorded peer address at which the other members may not reach this node.
func misaddressedNode(v *view) []api.Problem {
	i := slices.IndexFunc(v.cluster.Members, func(m api.Member) bool { return m.ID == v.cluster.Node })
	if i < 0 || len(v.cluster.Members) < 2 || v.listen == "" {
		return nil
	}
	recorded := v.cluster.Members[i].Address
	p := api.Problem{ID: api.ProblemPeerAddress, Severity: api.Warning, Node: v.node, What: "The other nodes may not reach " + v.node}
	rejoin := "remove the node and join it again under a new id, with an empty data directory and the right --peer."
	switch {
	case recorded != v.advertised && !listensAt(v.listen, recorded):
		p.Why = fmt.Sprintf("The cluster has recorded it at %s, but it listens at %s (--peer).", recorded, v.listen)
		p.Remedy = fmt.Sprintf("Start it with --peer %s, or with --cluster %d=%s if that address leads to it. Otherwise %s", recorded, v.cluster.Node, recorded, rejoin)
	case localOnly(recorded) && slices.ContainsFunc(v.cluster.Members, func(m api.Member) bool { return !localOnly(m.Address) }):
		p.Why = fmt.Sprintf("The cluster has recorded it at %s, which other machines cannot dial.", recorded)
		p.Remedy = "Unless all nodes share a machine, " + rejoin
	default:
		return nil
	}
	return []api.Problem{p}
}

// listensAt reports whether a listener may accept connections to address. A host name may stand
// for any address.
func listensAt(listen, address string) bool {
	host, port, _ := net.SplitHostPort(listen)
	wantHost, wantPort, _ := net.SplitHostPort(address)
	ip, err := netip.ParseAddr(host)
	wantIP, wantErr := netip.ParseAddr(wantHost)
	return port == wantPort && (err != nil || wantErr != nil || ip.IsUnspecified() || ip == wantIP)
}

func localOnly(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip, _ := netip.ParseAddr(host)
	return host == "" || host == "localhost" || ip.IsLoopback() || ip.IsUnspecified()
}
