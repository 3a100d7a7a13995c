//go:build interop

package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The last round loses the primary. Its nodes then rejoin, pass a drill, and take the role back.
func TestGrowthRoundsLoseNothingOnSevenNodesWithProxiesMovesAndAStandby(t *testing.T) {
	first, all := cmp.Or(*seed, uint64(time.Now().Unix()%1_000_000)), grownFaults()
	if *only != "" {
		all = slices.DeleteFunc(all, func(f fault) bool { return !slices.Contains(strings.Split(*only, ","), f.name) })
	}
	var rounds []fault
	for i := 0; len(all) > 0 && i < cmp.Or(*runs, len(all)); i++ {
		rounds = append(rounds, all[i%len(all)])
	}
	sites := startGrown(t)
	for i, f := range append(rounds, loseSite) {
		res := runRoundAt(t.Context(), t, sites.Source, sites, i+1, f, first+uint64(i))
		t.Logf("%s | %d moves", res.line(), res.moves)
		if res.err != nil {
			t.Fatalf("round %d %s: %v\nreplay: make failover ONLY=growth-faults SEED=%d", res.number, res.fault, res.err, first)
		}
	}
	if err := failBack(t.Context(), sites); err != nil {
		t.Fatal(err)
	}
}

func failBack(ctx context.Context, sites *harness.Pair) error {
	former, proxy := sites.Source, sites.Source.Node(grownNodes+1)
	for id := 1; id <= grownNodes+grownProxies; id++ {
		if err := former.Node(id).Start(); err != nil {
			return err
		}
	}
	var rejoin struct{ State, Reason string }
	err := harness.Await(3*harness.Timeout, func(ctx context.Context) error {
		rejoin.Reason = "" // the response omits an empty reason
		if err := sites.Standby.Node(1).Get(ctx, "/api/link/rejoin", &rejoin); err != nil || rejoin.State != "done" {
			time.Sleep(time.Second / 2)
			return errors.Join(err, fmt.Errorf("the rejoin: %+v", rejoin))
		}
		return nil
	})
	if err != nil || rejoin.Reason != "" {
		return errors.Join(err, errors.New(rejoin.Reason))
	}
	if err := errors.Join(sites.WaitProtected(harness.Timeout), sites.WaitEqual(harness.Timeout)); err != nil {
		return err
	}
	groups, err := proxy.Groups(ctx)
	for id, g := range groups {
		if id != 0 && g.Role != "remote" {
			return fmt.Errorf("the proxy has rejoined as a %s of group %d", g.Role, id)
		}
	}
	if err == nil {
		_, err = proxy.Command(ctx, "standby", "drill")
	}
	if err == nil {
		_, err = proxy.Switchover(ctx, time.Second)
	}
	if err != nil {
		return err
	}
	r, err := leaveResidue(urls(former), "after-the-switchover")
	if err != nil {
		return err
	}
	return r.letGo()
}
