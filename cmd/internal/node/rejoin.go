package node

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/internal/platform"
)

// prepareRejoin carries out the remaining steps of a rejoin, and meanwhile explains them on the admin
// port.
func prepareRejoin(ctx context.Context, host platform.Host, o *Options, dir *datadir.Dir) (startup.Rejoin, error) {
	port := &waitingPort{o: o}
	defer port.close()
	return rejoin.Prepare(ctx, host, dir, &o.Config, o.Export, o.Logger, port.explain)
}

// Rejoining is closed once this node of a former primary has agreed to become a standby. The caller
// then stops it, and calls Start again with the same options.
func (n *Node) Rejoining() <-chan struct{} { return n.rejoin.Accepted() }

func (n *Node) openRejoin() (err error) {
	o := rejoin.Options{
		Config:        n.cfg,
		Primary:       n.plan.Primary,
		Dir:           n.dir,
		Groups:        n.groups,
		Members:       n.mover,
		Keys:          n.keys,
		Introduce:     n.pairing.Introduce,
		Logger:        n.log,
		Name:          func() string { return n.o.Live.Now().SiteName },
		Ready:         n.Ready,
		Restart:       n.restart,
		RepickAfter:   n.o.repickAfter,
		Host:          n.linkHost,
		Lossless:      n.site.Lossless,
		HeardLossless: n.site.HeardLossless,
		Yield:         n.site.Yield,
		Refusal:       n.site.Failover().MayActAsPrimary,
		Pair:          n.site.Failover().Pair,
		MissesCuts:    n.site.MissesCuts,
		Automatic:     n.site.Failover().Enabled,
		Audit:         n.audit.Keep,
	}
	for _, l := range n.listeners {
		if l.protocol == protocolLink {
			o.LinkAddress = l.Addr().String()
		}
	}
	n.rejoin, err = rejoin.New(o)
	return err
}
