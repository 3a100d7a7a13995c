package simulation

import (
	"errors"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

var sitesFlag = flag.Int("sites", 0, "give every world of TestEverything 1 or 2 sites; with 0 the seed chooses")

// AnySites builds either a single cluster or a primary with a standby, with random settings.
func AnySites(w *World) {
	if *sitesFlag == 2 || (*sitesFlag == 0 && w.Random("sites").IntN(5) < 2) {
		AnyPair(w)
	} else {
		AnyCluster(w)
	}
}

// AnyPair builds a primary "a" and a standby "b". The seed chooses each site's size and settings,
// how the sites authenticate each other, and whether failover is automatic. Large sites are rare,
// because every node of the standby calls every node of the primary.
func AnyPair(w *World) {
	random := w.Random("pair")
	for _, name := range []string{"a", "b"} {
		size := Pick(random, []int{1, 1, 1, 1, 1, 2, 3, 3, 3, 3, 4, 4 + random.IntN(4)})
		addAnySite(w, random, name, size, Pick(random, []int{0, 0, 0, 0, 1}))
	}
	automatic := random.IntN(4) > 0
	invited := random.IntN(2) == 0
	compress := random.IntN(8) == 0
	park := random.IntN(8) == 0
	w.Eventf("shape: automatic failover %v, invitation %v, compression %v, parking %v", automatic, invited, compress, park)
	for _, n := range w.Nodes() {
		n.Config.LinkCompress = compress
		if park {
			n.Config.StandbyClients = config.ClientsPark
		}
	}
	if automatic {
		w.AddWitness()
	}
	link := ByToken
	if invited {
		link = ByInvitation
	}
	link(w, w.Sites[0], w.Sites[1])
	w.AwaitReady()
	w.Sites[0].chooseAsync()
	if automatic {
		w.EnableFailover(w.Sites[0])
	}
}

// Other returns the other site of a pair.
func (s *Site) Other() *Site { return s.world.Sites[1-slices.Index(s.world.Sites, s)] }

// FindPrimary returns a running node, with a working disk, of the site that has the primary's role,
// and its replication status. It returns an error if only standbys, fenced clusters or superseded
// clusters answer.
func (w *World) FindPrimary() (primary *Node, newest api.Link, err error) {
	for _, n := range w.Nodes() {
		var l api.Link
		if !n.sound() || w.Operator.Get(n, "/api/link", &l) != nil || l.Role == api.RoleStandby {
			continue
		}
		if primary == nil || l.Generation > newest.Generation || (l.Generation == newest.Generation && l.Fenced) {
			primary, newest = n, l
		}
	}
	if primary == nil || newest.Fenced || (w.Witness != nil && w.Witness.record().Generation > newest.Generation) {
		return nil, newest, errors.New("no node of the primary answers, or the primary is fenced")
	}
	return primary, newest, nil
}

// primaryNodes returns a copy of the primary's nodes, or of all nodes if no primary answers.
func primaryNodes(w *World) []*Node {
	if twoSites(w) {
		if primary, _, err := w.FindPrimary(); err == nil {
			return slices.Clone(primary.Site.Nodes)
		}
	}
	return w.Nodes()
}

// AwaitPair waits until one site is the primary, every node of the other is its standby, and
// automatic failover protects the pair. Without a witness, the operator requests the rejoin.
func (w *World) AwaitPair() {
	w.Await("the sites are a pair", func() error {
		primary, l, err := w.FindPrimary()
		if err != nil {
			return err
		}
		w.replaceStrandedVolumes()
		if err := w.rejoined(primary, l); err != nil {
			return err
		}
		for _, n := range w.Nodes() {
			if err := w.hasRole(n, primary.Site, l.Cluster); err != nil {
				return err
			}
		}
		return nil
	})
	w.switching.Store(false)
}

// rejoined returns nil unless a primary still waits for the rejoin of its predecessor.
func (w *World) rejoined(primary *Node, l api.Link) error {
	if l.Generation == 0 {
		return nil
	}
	var rejoin api.Rejoin
	if err := w.Operator.Get(primary, "/api/link/rejoin", &rejoin); err != nil || rejoin.State == api.RejoinDone {
		return err
	}
	err := fmt.Errorf("%s reports the rejoin %+v", primary.Name, rejoin)
	if rejoin.State == api.RejoinNone && w.Witness == nil {
		err = errors.Join(err, request(http.MethodPost, "/api/link/rejoin", nil)(primary))
	}
	return err
}

// hasRole returns nil if a node belongs to the primary's cluster, or replicates from it.
func (w *World) hasRole(n *Node, primary *Site, cluster string) error {
	var l api.Link
	switch err := w.Operator.Get(n, "/api/link", &l); {
	case err != nil:
		return err
	case n.Site == primary && l.Cluster != cluster, n.Site != primary && (l.Role != api.RoleStandby || l.Source != cluster):
		return fmt.Errorf("%s is %s in cluster %s with the primary %q, but the primary is %s", n.Name, l.Role, l.Cluster, l.Source, cluster)
	case n.Site == primary && l.Switch != nil && (l.Switch.Step == "draining" || l.Switch.Step == "fencing"):
		return errors.New(n.Name + " is " + l.Switch.Step + " for a switchover")
	case w.Witness == nil || n.Site != primary:
		return nil
	case l.Failover == nil:
		return errors.New(n.Name + ": automatic failover is off")
	case !l.Failover.Protected && !strings.Contains(l.Failover.Reason, "keep up for 1m"): // after repeated exposures
		return errors.New(n.Name + ": " + l.Failover.Summary)
	}
	return nil
}

// pairMustServe reports whether the faults leave a pair enough to serve its clients. The primary
// needs a quorum in all groups. With automatic failover, one node of every such quorum must also
// have the witness, or else the standby must have its quorums and reach the primary. After `failover disable`
// the pair stays synchronous, so only the standby will do.
func (w *World) pairMustServe() bool {
	primary, _, err := w.FindPrimary()
	if err != nil || w.switching.Load() {
		w.Eventf("no site has to serve: a switchover may be under way, or no primary answers")
		return false
	}
	if !w.Network.Reaches("clients", primary.Name) {
		w.Eventf("only a former primary answers, which is hidden from the clients")
		return false
	}
	standby := primary.Site.Other()
	quorums := w.quorums(nil, primary.Site.views())
	withoutWitness := func(members []view) bool {
		return !slices.ContainsFunc(members, func(v view) bool { return w.Witness.serves(v.node) })
	}
	narrowToStandby := func(from *Node) bool {
		return slices.ContainsFunc(standby.Nodes, func(to *Node) bool { return w.Network.Limited(from.Name, to.Name) })
	}
	narrowFromStandby := func(to *Node) bool {
		return slices.ContainsFunc(standby.Nodes, func(from *Node) bool { return w.Network.Limited(from.Name, to.Name) })
	}
	switch {
	case len(quorums) == 0:
		w.Eventf("the primary has no connected quorum in some group")
		return false
	case slices.ContainsFunc(primary.Site.Nodes, narrowToStandby):
		w.Eventf("confirms may wait for a standby that is only slow, behind a link that is narrower than the traffic")
		return false
	case slices.ContainsFunc(primary.Site.Nodes, narrowFromStandby) && !w.hasQuorum(nil, standby.views()):
		w.Eventf("confirms may wait for a standby that stores only some groups, because a narrow link delays its acknowledgements")
		return false
	case w.Witness == nil, w.sitesConnected() && w.hasQuorum(nil, standby.views()):
		return true
	case w.manual.Load():
		w.Eventf("without automatic failover, confirms wait for the synchronous standby")
		return false
	case !slices.ContainsFunc(quorums, withoutWitness):
		return true
	}
	w.Eventf("the primary lacks both the witness and the standby")
	return false
}

// sitesConnected reports whether the running nodes of each site reach those of the other.
func (w *World) sitesConnected() bool {
	for _, a := range w.Sites[0].Running() {
		for _, b := range w.Sites[1].Running() {
			if !w.carries(a, b) || !w.carries(b, a) {
				return false
			}
		}
	}
	return true
}
