package node

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
)

// Under the default limit, a consumer can lose a message in a fraction of a second.
func TestANewClusterHasTheOlderRulesAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		c.QuorumDeliveryLimit = -1
		n := serving(t, c)
		time.Sleep(50 * time.Millisecond)
		for _, group := range n.groups.Data() {
			n.groups.View(group, func(m *core.Machine) {
				if m.QuorumRules() != c.QuorumRules() {
					t.Errorf("group %d has the rules %+v", group, m.QuorumRules())
				}
			})
		}
	})
}
