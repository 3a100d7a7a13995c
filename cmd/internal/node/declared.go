package node

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/declared"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file applies the declared protection.

// errRoleLost ends an attempt to start whose role no longer fits.
var errRoleLost = errors.New("the node has to ask the sites again")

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
		Secrets:   n.secretFingerprints,
		Node:      n,
		Cluster:   n.management,
		AddMember: n.management.Placement.AddMember,
		Forget:    n.management.Health.Forget,
	})
	return nil
}

func (n *Node) secretFingerprints() map[string][]string {
	all := map[string][]string{}
	for name, secret := range n.secrets {
		all[name+"-file"] = secret.Fingerprints()
	}
	return all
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
	return claims && len(clients) > 0 && declared.RanHere(n.groups, &n.cfg), err
}
