package simulation

import (
	"errors"
	"net/http"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	// WitnessName is the witness's machine on the network.
	WitnessName = "witness"
	// LinkToken admits a caller to the link port of a node that serves it.
	LinkToken = "a simulated token that is long enough"

	witnessPort = ":8500"
	linkPort    = ":7500"
)

// A Link configures the sites of a pair to replicate, and starts them.
type Link func(w *World, primary, standby *Site)

// ProtectedPair returns a function that builds a primary "a" and a standby "b", each with a number
// of nodes, and automatic failover.
func ProtectedPair(nodes int, link Link) Shape {
	return func(w *World) { protectedSites(w, nodes, nodes, link) }
}

func protectedSites(w *World, primaryNodes, standbyNodes int, link Link) {
	primary, standby := w.AddSite("a", primaryNodes), w.AddSite("b", standbyNodes)
	w.AddWitness()
	link(w, primary, standby)
	w.AwaitReady()
	w.EnableFailover(primary)
}

// EnableFailover turns automatic failover on, and waits until the pair is protected.
func (w *World) EnableFailover(primary *Site) {
	w.Await("automatic failover is enabled", func() error { return failoverCommand("enable", api.FailoverChange{})(primary.Nodes[0]) })
	w.AwaitProtected(primary)
}

// ByInvitation sets up replication between sites that pin each other's keys.
func ByInvitation(w *World, primary, standby *Site) {
	primary.Start()
	w.Await("the primary is ready", func() error { return w.Operator.Ready(primary.Nodes...) })
	var invitation api.Invitation
	w.Must("invite", w.Operator.Call(primary.Nodes[0], http.MethodPost, "/api/link/invitations", api.NewInvitation{}, &invitation))
	for _, n := range standby.Nodes[:standby.founders] {
		n.Config.PairFile = n.WriteFile("invitation", invitation.Invitation)
	}
	standby.Start()
}

// ByToken sets up replication between sites that share a token and a certificate authority.
func ByToken(w *World, primary, standby *Site) {
	for _, n := range w.Nodes() {
		n.ServeLink()
	}
	for _, n := range standby.Nodes {
		n.Config.Standby = n.Config.Join == ""
		n.Config.LinkSource = strings.Join(primary.LinkAddresses(), ",")
		n.Config.LinkTokenFile = n.Config.LinkFenceTokenFile
	}
	primary.Start()
	standby.Start()
}

// ServeLink configures the node to serve its log to callers with a certificate and LinkToken.
func (n *Node) ServeLink() {
	files := n.world.Certificate(n.Name)
	n.Config.LinkTLSCert = files.Cert
	n.Config.LinkTLSKey = files.Key
	n.Config.LinkTLSCA = files.CA
	n.Config.Link = n.Name + linkPort
	n.Config.LinkFenceTokenFile = n.WriteFile("link-token", LinkToken)
}

// LinkAddresses returns the addresses of the nodes' link ports.
func (s *Site) LinkAddresses() (addresses []string) {
	for _, n := range s.Nodes {
		addresses = append(addresses, n.Name+linkPort)
	}
	return addresses
}

// AwaitProtected waits until every node of a primary reports that its standby would take over.
func (w *World) AwaitProtected(primary *Site) {
	w.Await("site "+primary.Name+" is protected", func() error {
		for _, n := range primary.Nodes {
			var l api.Link
			switch err := w.Operator.Get(n, "/api/link", &l); {
			case err != nil:
				return err
			case l.Failover == nil:
				return errors.New(n.Name + ": automatic failover is off")
			case !l.Failover.Protected:
				return errors.New(n.Name + ": " + l.Failover.Summary)
			}
		}
		return nil
	})
}
