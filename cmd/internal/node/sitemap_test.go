package node

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func withAMQPS(t *testing.T, c config.Config) config.Config {
	files, _ := certstest.New(t).Issue("node")
	c.AMQPS = "127.0.0.1:0"
	c.TLSCert = files.Cert
	c.TLSKey = files.Key
	return c
}

func awaitSiteHosts(t *testing.T, n *Node, protocol string, of ...*Node) {
	t.Helper()
	eventually(t, "a node knows the addresses for "+protocol, func() bool {
		hosts := n.sitemap.Hosts(protocol == protocolAMQPS)
		missing := func(x *Node) bool { return !slices.Contains(hosts, nodetest.Address(x, protocol)) }
		return len(hosts) == len(of) && !slices.ContainsFunc(of, missing)
	})
}

func TestEveryNodeKnowsBothSitesEvenIfTheStandbyContactsOnlyOne(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		configs := nodetest.Together(t, 2)
		configs[0].Link = from.Link
		configs[0].LinkFenceTokenFile = from.LinkFenceTokenFile
		first := start(t, withAMQPS(t, configs[0]))
		second := start(t, withAMQPS(t, configs[1]))
		ready(t, first, second)
		change(t, first, `PUT /api/global-parameters/replication-mode {"value":{"link-confirm":"async"}}`)
		home, _ := second.VhostHome("/")
		replicated := func() uint64 { return second.sitemap.Replicated(home.Group) }
		eventually(t, "no standby is known", func() bool { return replicated() == math.MaxUint64 })
		standby := start(t, withAMQPS(t, to))
		ready(t, standby)
		all := []*Node{first, second, standby}
		for _, n := range all {
			awaitSiteHosts(t, n, protocolAMQP, all...)
			awaitSiteHosts(t, n, protocolAMQPS, all...)
		}

		c := dial(t, second)
		send(t, c, "work", "replicated")
		follows(t, first, standby)
		stored := standby.groups.Link(home.Group).Position.Index
		replicated()
		time.Sleep(time.Second)
		if got := replicated(); got < stored || got > standby.groups.Link(home.Group).Position.Index {
			t.Errorf("the standby has entry %d, but the node reports %d", stored, got)
		}
		stop(t, standby)
		send(t, c, "work", "not replicated")
		applied, _ := local(second, home.Group).State.Applied()
		for range 15 {
			time.Sleep(time.Second)
			if got := replicated(); got >= applied {
				t.Fatalf("a stopped standby has entry %d", got)
			}
		}
	})
}

func TestOnlyTheActiveSiteIsAvailableAndTheOtherNamesIt(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		primary, standby := start(t, from), start(t, to)
		ready(t, primary, standby)
		follows(t, primary, standby)
		if primary.site.RefusesAll() || !standby.site.RefusesAll() {
			t.Error("the wrong site is available before the switchover")
		}
		if _, err := standby.site.Switchover(t.Context(), api.Switchover{}); err != nil {
			t.Fatal(err)
		}
		if !primary.site.RefusesAll() || standby.site.RefusesAll() {
			t.Error("the wrong site is available after the switchover")
		}
		awaitSiteHosts(t, primary, protocolAMQP, primary, standby)
		eventually(t, "the former primary is no standby", func() bool { return standby.sitemap.Replicated(1) == math.MaxUint64 })
	})
}

func TestAStandbyThatMayOnlyReadCannotAnnounceAnAddressWithoutTLS(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		from.LinkFenceTokenFile = ""
		primary, standby := start(t, from), start(t, withAMQPS(t, to))
		ready(t, primary, standby)
		awaitSiteHosts(t, primary, protocolAMQPS, standby)
		awaitSiteHosts(t, primary, protocolAMQP, primary)
	})
}
