package link

import (
	"github.com/understudy-mq/understudy/core/entry"
)

// witnessed is implemented by a Cluster that can fail over automatically.
type witnessed interface {
	// WonFailover reports whether the witness has allowed the cluster's promotion.
	WonFailover() bool
}

// promotionKind returns the Switch of a data group's entry.LinkPromote.
func (c *Conductor) promotionKind(system, data Standing) string {
	if system.Accepted && data.Fence == system.Switch {
		return entry.PromotionPlanned
	}
	if cluster, ok := c.cluster.(witnessed); ok && cluster.WonFailover() {
		return entry.PromotionGuarded
	}
	return ""
}
