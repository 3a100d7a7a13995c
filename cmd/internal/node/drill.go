package node

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/drill"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/session"
)

// Broker returns the broker that manages the node's client sessions.
func (n *Node) Broker() *session.Broker { return n.broker }

// Accounts returns the cluster's users and permissions.
func (n *Node) Accounts() *accounts.Service { return n.accounts }

func newDrills(n *Node) *drill.Service {
	return drill.New(drill.Options{
		Dir: n.dir, Groups: n.groups, Logger: n.log, Version: n.o.Version, Child: n.o.DrillChild, Link: n.site.Link,
		Witness: witnessCheck(n.o.host(), &n.cfg), Spare: n.space.Spare, Memory: n.alarms.RoomForDrill, Audit: n.audit.Keep,
	})
}

// witnessCheck returns a drill's test of the witness, or nil without a witness.
func witnessCheck(host platform.Host, c *config.Config) func(context.Context, string) error {
	if c.Witness == "" {
		return nil
	}
	return func(ctx context.Context, name string) error {
		w, err := witness.Open(standby.WitnessOptions(host, c))
		if err != nil {
			return err
		}
		defer w.Close()
		return witness.Check(ctx, w.Scratch, name)
	}
}
