package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// wantStillEmpty checks that a node does not start within a minute of simulated time, and leaves its directory empty.
func wantStillEmpty(t *testing.T, c config.Config, reason string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	n, err := Start(ctx, options(t, c))
	if err == nil {
		stop(t, n)
	}
	wantError(t, err, reason)
	if _, err := os.Stat(filepath.Join(c.Data, datadir.IdentityFile)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory has an identity: %v", err)
	}
}

func TestAnEmptiedSiteOfAPairFoundsNoPrimaryBesideTheOther(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := both(t)
		a.LinkSource = b.Link // as in the chart, each site names the other
		other := start(t, b)  // a standby that has never had a primary is no obstacle
		primary := serving(t, a)
		send(t, dial(t, primary), "q", "kept")
		follows(t, primary, other)
		stop(t, primary)

		a.Data = t.TempDir()
		wantStillEmpty(t, a, "the other site has data")
		_, err := other.site.ForcePromote(t.Context())
		succeed(t, err)
		wantStillEmpty(t, a, "the other site has data")

		a.LinkSeed, a.LinkTokenFile = a.NodeID, b.LinkTokenFile // the remedy
		follows(t, other, serving(t, a))
		if got := take(t, dial(t, other), "q"); got != "kept" {
			t.Errorf("the promoted site has %q", got)
		}
	})
}

func TestAnEmptiedFirstMemberJoinsAlthoughTheOtherSiteHasData(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := both(t)
		members := nodetest.Together(t, 3)
		for i := range members {
			members[i].LinkSource, members[i].LinkFenceTokenFile = b.Link, a.LinkFenceTokenFile
			members[i].ReplicationMode = a.ReplicationMode
		}
		members[0].Link = a.Link
		first, second := start(t, members[0]), start(t, members[1])
		stop(t, serving(t, members[2]))
		members[2].Data = t.TempDir()
		ready(t, first, second)
		send(t, dial(t, first), "q", "kept")
		follows(t, first, serving(t, b))
		if got := take(t, dial(t, serving(t, members[2])), "q"); got != "kept" {
			t.Errorf("the emptied member has %q", got)
		}
	})
}

func TestADirectoryThatARejoinHasEmptiedStartsOnlyAsAStandby(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		o := options(t, to)
		succeed(t, standby.ExpectStandby(o.host().Disk(), to.Data))
		asPrimary := settings(t, 1)
		asPrimary.Data = to.Data
		wantStillEmpty(t, asPrimary, "it would serve as an empty primary")
		follows(t, serving(t, from), serving(t, to))
	})
}

func TestADirectoryWithOnlyThePairsKeysFoundsNoPrimary(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		dir, err := datadir.Open(options(t, c).FS, c.Data, tested)
		succeed(t, err)
		keys, err := pairing.Open(dir)
		succeed(t, err)
		succeed(t, errors.Join(keys.Adopt(api.Pair{Other: api.PairSite{Epoch: 1}}), dir.Close()))
		wantStillEmpty(t, c, "the keys of a pair of sites")
	})
}
