package node

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/declared"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/internal/platform"
)

// invitationWait is the least time for which a node asks the primary before it looks for its own cluster.
const invitationWait = 10 * time.Second

// paired is the node's part in a pair of sites.
type paired struct {
	keys     *pairing.Keyring
	linkPort *pairing.Port
	linkHost platform.Host // for calls to the other site and the witness
	pairing  *pairing.Service
	secret   *pairing.Secret // nil without the setting sites
	invited  *api.Cluster    // the standby that will add this node, by its invitation
}

// acceptInvitation pairs with the primary through the invitation in --pair-file, if the node is
// new.
func (n *Node) acceptInvitation(ctx context.Context) (err error) {
	n.invited, err = acceptOrReturn(ctx, n)
	if n.cfg.PairFile != "" && (n.invited != nil || n.cfg.Join != "" || n.dir.Identity().Joined) {
		n.unattended = true
	}
	if (n.cfg.PairFile != "" || n.o.role.Action == declared.Follow) && n.dir.Fresh() && n.loader.pending.Swap(nil) != nil {
		n.log.Info("--load-definitions is ignored at this start: a standby gets its definitions from the primary")
	}
	followPair(n)
	return err
}

// acceptOrReturn redeems the node's invitation. That works only once, and only at a primary, so a member
// with a new volume returns through its own cluster instead.
func acceptOrReturn(ctx context.Context, n *Node) (*api.Cluster, error) {
	first, _ := n.cfg.Members() // the settings were validated
	returned := false
	tryReturn := func() bool {
		returned = returned || (n.dir.Fresh() && len(first) > 1 && n.joinIfFound(ctx) == nil && n.unattended)
		return returned
	}
	accepting, cancel := context.WithCancel(ctx)
	defer cancel()
	due := time.Now().Add(invitationWait)
	invited, err := pairing.Accept(accepting, n.linkPort, n.log, func(reason string) {
		if time.Now().After(due) {
			if tryReturn() {
				cancel()
			}
			due = time.Now().Add(invitationWait)
		}
		n.serveStarting(reason, nil)
	})
	if err != nil && tryReturn() {
		err = nil
	}
	return invited, err
}

// followPair makes the other site the node's primary, unless the settings name one.
func followPair(n *Node) {
	if n.cfg.LinkSource == "" && n.keys.Pair().Follows {
		n.cfg.LinkSource = strings.Join(n.keys.Sources(), ",")
	}
}

// adoptPair copies the pinned keys of the cluster that the node has joined, so that it can
// replicate from its first start on. A cluster that is not paired has none.
func adoptPair(ctx context.Context, n *Node, j *joining) error {
	for _, u := range n.cfg.JoinURLs() {
		var p api.Pair
		once, cancel := context.WithTimeout(ctx, placeTimeout)
		err := j.call(once, http.MethodGet, strings.TrimRight(u, "/")+"/api/link/pair", nil, &p)
		cancel()
		if err == nil {
			defer followPair(n)
			return n.keys.Adopt(p)
		}
	}
	return nil
}

func newPairing(n *Node) *pairing.Service {
	return pairing.New(pairing.Options{
		Keys: n.keys, Port: n.linkPort, Groups: n.groups, Logger: n.log, Audit: n.audit.Keep, Sites: n.serveSites,
		Refusal: func() error { return n.site.Failover().MayActAsPrimary() }, // the site is opened later
		AddMember: func(ctx context.Context, id uint64, address string) error {
			return n.mover.AddMember(ctx, id, address, false)
		},
		Report: func(ctx context.Context, seconds uint64) api.SupportReport { return n.support.Own(ctx, seconds) },
		Serve: func(l net.Listener, h http.Handler, secure *tls.Config) *http.Server {
			return n.serveOn([]port{{l, protocolLink}}, protocolLink, h, secure, n.shares.Link)
		},
	})
}
