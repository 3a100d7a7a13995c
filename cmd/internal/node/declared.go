package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/declared"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file starts a node in the role that start_declared.go has found, and applies the declared protection.

// aloneFile marks a node that has begun its site's cluster by itself. With the setting cluster as its first membership, it
// would wait for the nodes that wait to join it.
const aloneFile = "began-alone"

// errRoleLost ends an attempt to start whose role no longer fits.
var errRoleLost = errors.New("the node has to ask the sites again")

// takeRole is findPlace for the setting sites.
func (n *Node) takeRole() error {
	c, known := &n.cfg, n.dir.Identity()
	alone, err := n.dir.Has(aloneFile)
	c.Join = ""
	switch role := n.o.role; {
	case c.LinkSeed != 0: // a rejoin has replaced the settings
	case n.dir.Fresh() && role.Action == declared.Join:
		c.Join = "https://" + strings.Join(role.Addresses, ",https://")
		n.becomeJoiner()
	case known.Joined, known.JoinedBefore:
		if known.NodeID%successorIncrement == c.NodeID%successorIncrement {
			n.takeID(known.NodeID)
		}
		n.unattended = known.Joined
		c.Cluster = ""
	case alone, n.dir.Fresh():
		c.Cluster = fmt.Sprintf("%d=%s", c.NodeID, c.Peer)
		if role.Action == declared.Follow {
			c.LinkSeed = c.NodeID
		}
	}
	n.o.Config = *c
	return err
}

// requireRole keeps a node from founding a cluster unless all sites have just answered that they are empty.
func (n *Node) requireRole() error {
	if n.cfg.Sites != "" && n.founding && n.o.role.Action != declared.Found {
		return errRoleLost
	}
	return nil
}

// takeSitesSecret makes the link port answer the nodes of the declared sites.
func (n *Node) takeSitesSecret() error {
	if n.cfg.Sites == "" {
		return nil
	}
	texts, err := n.cfg.SitesSecrets()
	if err != nil {
		return err
	}
	if n.secret, err = pairing.NewSecret(texts); err != nil {
		return err
	}
	n.reloadSecret("sites-secret", texts, n.cfg.SitesSecrets, n.secret.Use)
	n.keys.UseSecret(n.secret)
	return n.keys.EnsureKey()
}

// declineRecoveryTask disarms the setting recover-from once the cluster that it names has a leader. That setting would
// otherwise strike at a later start of the whole site. Until then, an operator can still empty the other nodes.
func (n *Node) declineRecoveryTask() task.Task {
	return task.Task{Name: "declined recovery", Interval: time.Second, On: n.groups.Changes(), Step: func(context.Context) error {
		if _, cluster := n.cfg.Recovery(); cluster == "" || cluster != n.ClusterID() {
			return task.ErrDone
		}
		if n.groups.Status(groups.System).Leader == 0 {
			return task.Again
		}
		n.log.Warn("recover-from is ignored from now on, because the cluster has a quorum")
		return cmp.Or(n.dir.Replace(declinedFile, []byte(n.cfg.RecoverFrom)), task.ErrDone)
	}}
}

func (n *Node) openDeclared() error {
	var asker *declared.Asker
	if n.secret != nil {
		asker = declared.NewAsker(n.o.host(), &n.cfg, n.secret, n.log)
	}
	n.declared = declared.New(declared.Options{
		Config:    &n.cfg,
		Logger:    n.log,
		Groups:    n.groups,
		Site:      n.site,
		Pairing:   n.pairing,
		Asker:     asker,
		Backups:   n.backups,
		Audit:     n.audit.Keep,
		Node:      n,
		Cluster:   n.management,
		AddMember: n.management.Placement.AddMember,
		Forget:    n.management.Health.Forget,
	})
	return nil
}

// The Service is opened after the parts that call it.

func (n *Node) serveSites(w http.ResponseWriter, r *http.Request) { n.declared.ServeHTTP(w, r) }

func (n *Node) unappliedSettings() []api.Problem {
	if n.declared == nil {
		return nil
	}
	return n.declared.Problems()
}

// restoreAsDeclared prepares a restored cluster to take the place of the lost one, whose nodes had the client addresses.
// It reports whether the cluster does take that place. One on other hosts may be a copy beside its original.
func (n *Node) restoreAsDeclared(ctx context.Context, clients []string) (takesOver bool, err error) {
	err = errors.Join(declared.Forget(ctx, n.groups), n.site.Failover().ClaimFromHosts(ctx, clients))
	claims := n.cfg.Witness == "" || n.site.Failover().State().Claims
	return claims && len(clients) > 0 && declared.LastSites(n.groups) == n.cfg.Sites, err
}
