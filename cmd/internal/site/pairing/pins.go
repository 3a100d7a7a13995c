package pairing

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
)

// siteNodesMax limits the nodes of a site that are listed: all that a cluster may have, and as many
// removed ones.
const siteNodesMax = 2 * placement.NodesMax

// revokedKept is the number of the former partners' keys that a site remembers.
const revokedKept = placement.NodesMax

// merge combines two versions of the paired sites' keys and addresses. The order of merges does not
// matter, so the copies in group 0, in each node's file and at the other site converge.
func merge(a, b api.Pair) api.Pair {
	if b.Other.Epoch > a.Other.Epoch {
		a, b = b, a
	}
	if a.Other.Epoch == b.Other.Epoch {
		a.Other.Nodes = mergeNodes(a.Other.Nodes, b.Other.Nodes)
	}
	if a.Other.Epoch == b.Other.Epoch && slices.Compare(a.Other.Revoked, b.Other.Revoked) < 0 {
		a.Other.Revoked = b.Other.Revoked
	}
	a.Nodes = mergeNodes(a.Nodes, b.Nodes)
	a.Follows = a.Follows || b.Follows
	return a
}

// revoke returns the successor of a partner whose keys are no longer trusted.
func revoke(other api.PairSite) api.PairSite {
	keys := slices.Clone(other.Revoked)
	for _, n := range other.Nodes {
		if n.Key != "" {
			keys = append(keys, n.Key)
		}
	}
	return api.PairSite{Epoch: other.Epoch + 1, Nodes: []api.PairNode{}, Revoked: keys[max(0, len(keys)-revokedKept):]}
}

// mergeNodes returns the newest entry of each node, by id. Beyond the limit, removed nodes are
// dropped first.
func mergeNodes(a, b []api.PairNode) []api.PairNode {
	all := append(append([]api.PairNode{}, a...), b...)
	slices.SortFunc(all, func(x, y api.PairNode) int {
		return cmp.Or(cmp.Compare(x.ID, y.ID), cmp.Compare(y.Version, x.Version),
			cmp.Compare(x.Key, y.Key), cmp.Compare(x.Address, y.Address))
	})
	all = slices.CompactFunc(all, func(x, y api.PairNode) bool { return x.ID == y.ID })
	for len(all) > siteNodesMax {
		i := max(0, slices.IndexFunc(all, func(n api.PairNode) bool { return n.Key == "" }))
		all = slices.Delete(all, i, i+1)
	}
	return all
}

// with returns a site's list of nodes, updated so that one node has the given key and address.
func with(nodes []api.PairNode, next api.PairNode) []api.PairNode {
	was := find(nodes, next.ID)
	if was.Key == next.Key && was.Address == next.Address {
		return nodes
	}
	next.Version = was.Version + 1
	return mergeNodes(nodes, []api.PairNode{next})
}

// find returns a node's entry, or the zero value.
func find(nodes []api.PairNode, id uint64) api.PairNode {
	if i := slices.IndexFunc(nodes, func(n api.PairNode) bool { return n.ID == id }); i >= 0 {
		return nodes[i]
	}
	return api.PairNode{}
}

func pinned(nodes []api.PairNode, key string) bool {
	return key != "" && slices.ContainsFunc(nodes, func(n api.PairNode) bool { return n.Key == key })
}

// addresses returns the link addresses of the nodes that were not removed.
func addresses(nodes []api.PairNode) (list []string) {
	for _, n := range nodes {
		if n.Address != "" && !slices.Contains(list, n.Address) {
			list = append(list, n.Address)
		}
	}
	return list
}
