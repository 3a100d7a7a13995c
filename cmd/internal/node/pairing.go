package node

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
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
}

func (n *Node) openKeys() (err error) {
	n.keys, err = pairing.Open(n.dir)
	return err
}

// acceptInvitation redeems the invitation in --pair-file. If that takes long, it ends without a refusal, so that the node
// can listen for its own cluster.
func (n *Node) acceptInvitation(ctx context.Context) error {
	accepting, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	due := time.Now().Add(invitationWait)
	cluster, err := pairing.Accept(accepting, n.linkPort, &n.plan, n.log, func(reason string) {
		n.serveStarting(reason, nil)
		if time.Now().After(due) {
			interrupt(errors.New(reason))
		}
	})
	a := &n.answers
	switch {
	case err == nil:
		a.Invited = discovery.Place{Cluster: cluster.ID, Groups: cluster.Groups}
	case ctx.Err() != nil:
		return err
	case accepting.Err() != nil:
		a.Obstacle = context.Cause(accepting)
	default:
		a.Obstacle, a.Refused = err, true
	}
	return nil
}

// adoptPair copies the pinned keys of the cluster that the node has joined, so that it can
// replicate from its first start on. A cluster that is not paired has none.
func adoptPair(ctx context.Context, n *Node, j *joining) error {
	for _, u := range j.urls {
		var p api.Pair
		once, cancel := context.WithTimeout(ctx, placeTimeout)
		err := j.call(once, http.MethodGet, strings.TrimRight(u, "/")+"/api/link/pair", nil, &p)
		cancel()
		if err == nil {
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
