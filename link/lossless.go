package link

import (
	"github.com/understudy-mq/understudy/core/entry"
)

// promotionKind returns the Switch of a data group's entry.LinkPromote.
func (c *Conductor) promotionKind(system, data Standing) string {
	if system.Accepted && data.Fence == system.Switch {
		return entry.PromotionPlanned
	}
	if c.cluster.WonFailover() {
		return entry.PromotionGuarded
	}
	return ""
}
