package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/replication"
)

// site returns the settings of a cluster whose nodes serve replication, and their link addresses.
func site(t *testing.T, nodes int, token string) ([]config.Config, []string) {
	list, links := nodetest.Together(t, nodes), nodetest.Addresses(t, nodes)
	for i := range list {
		list[i].Groups, list[i].Link, list[i].LinkFenceTokenFile = 1, links[i], token
	}
	return list, links
}

func tokenIn(t *testing.T, path, token string) string {
	t.Helper()
	succeed(t, os.WriteFile(path, []byte(token), 0o600))
	return path
}

func accepts(n *Node) bool {
	select {
	case <-n.Rejoining():
		return true
	default:
		return false
	}
}

// rejoining is a former primary of three nodes that a switchover has replaced.
type rejoining struct {
	settings []config.Config
	former   []*Node
	primary  *Node
}

// requestRejoin switches over to a standby that knows the addresses of as many of the primary's
// nodes as the parameter known says, and asks for a rejoin. The new primary replaces its rejoin
// plan after repickAfter, or after the default time if that is 0.
func requestRejoin(t *testing.T, known int, repickAfter time.Duration) rejoining {
	t.Helper()
	token := tokenIn(t, filepath.Join(t.TempDir(), "token"), "secret")
	a, links := site(t, 3, token)
	b, _ := site(t, 1, token)
	b[0].Standby, b[0].LinkSource, b[0].LinkTokenFile = true, strings.Join(links[:known], ","), token
	o := options(t, b[0])
	o.repickAfter = repickAfter
	r := rejoining{a, []*Node{start(t, a[0]), start(t, a[1]), start(t, a[2])}, startWith(t, o)}
	ready(t, r.former[0], r.former[1], r.former[2], r.primary)

	send(t, dial(t, r.former[0]), "work", "before")
	follows(t, r.former[0], r.primary)
	_, err := r.primary.site.Switchover(t.Context(), api.Switchover{DrainSeconds: 1})
	succeed(t, err)
	succeed(t, r.primary.rejoin.Request(t.Context(), "test"))
	return r
}

// restartAccepting restarts the nodes that have accepted the new primary's plan for their rejoin,
// except the one at the index skip.
func (r rejoining) restartAccepting(t *testing.T, skip int) {
	t.Helper()
	for i, n := range r.former {
		if i != skip && accepts(n) {
			stop(t, n)
			r.former[i] = start(t, r.settings[i])
		}
	}
}

func (r rejoining) finish(t *testing.T) {
	t.Helper()
	eventually(t, "the rejoin is done", func() bool {
		r.restartAccepting(t, -1)
		return r.primary.rejoin.Status().State == api.RejoinDone
	})
}

// The new primary knows only one address of the former one, and its first rejoin plan is not
// carried out until it has been replaced.
func TestARejoinReplacesASilentFirstNodeWhichJoinsLater(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := requestRejoin(t, 1, 2*time.Second)
		former, primary := r.former, r.primary
		eventually(t, "a node accepts", func() bool { return slices.ContainsFunc(former, accepts) })
		silent := slices.IndexFunc(former, accepts)
		stop(t, former[silent])
		replaced := primary.rejoin.Status().Standby
		eventually(t, "the other two are voters of a standby", func() bool {
			r.restartAccepting(t, silent)
			n := former[(silent+1)%3]
			return n.groups.IsStandby() && len(n.groups.Status(1).Voters) == 2
		})
		if s := primary.rejoin.Status(); s.State != api.RejoinRunning || s.Standby == replaced {
			t.Fatalf("%+v, and the first plan was for %s", s, replaced)
		}
		former[silent] = start(t, r.settings[silent])
		r.finish(t)
		send(t, dial(t, primary), "work", "after")
		for _, n := range former {
			follows(t, primary, n)
			if n.ClusterID() != primary.rejoin.Status().Standby {
				t.Errorf("%s is in cluster %s", n.Name(), n.ClusterID())
			}
		}
	})
}

// A node is a learner of a data group until it has that group's snapshot, and the leadership of the
// system group may move to any node meanwhile, also to the learner.
func TestARejoinPromotesALearnerWhicheverNodeLeadsTheSystemGroup(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := requestRejoin(t, 3, 0)
		r.finish(t)
		succeed(t, r.former[0].mover.SetBalance(t.Context(), false)) // the planner would promote it too

		const learner = 3
		ctx, raft := t.Context(), r.former[0].groups.Node()
		for leader := uint64(1); leader <= 3; leader++ {
			eventually(t, "the learner has lost its vote", func() bool {
				return errors.Join(raft.TransferLeader(ctx, groups.System, leader), raft.TransferLeader(ctx, 1, 1),
					raft.Change(ctx, 1, replication.Demote, learner, "")) == nil
			})
			eventually(t, fmt.Sprintf("the learner votes again, with node %d as the system group's leader", leader), func() bool {
				return slices.Contains(r.former[0].groups.Status(1).Voters, learner)
			})
		}
	})
}

func TestARejoinWaitsForARequestAndForATokenThatTheNewPrimaryAccepts(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := both(t)
		a.LinkTokenFile = tokenIn(t, filepath.Join(t.TempDir(), "token"), "wrong")
		former, primary := start(t, a), start(t, b)
		ready(t, former, primary)
		follows(t, former, primary)
		for _, n := range []*Node{former, primary} {
			talk(t, n, []exchange{{"POST", "/api/link/rejoin", "", 409, "not a promoted primary"}})
		}

		// A cluster that serves clients refuses a request to rejoin as a standby. Any cluster refuses
		// such a request without the token.
		offer := map[string]any{
			"former":     former.ClusterID(),
			"primary":    primary.ClusterID(),
			"generation": entry.Generation{Number: 1},
			"sources":    []string{b.Link},
			"plan":       map[string]any{"standby": uuid.NewString(), "first": 1, "members": map[string]string{"1": a.Peer}},
		}
		for file, allowed := range map[string]bool{a.LinkFenceTokenFile: true, a.LinkTokenFile: false} {
			var reply map[string]any
			caller := link.NewCaller(nodetest.Host(), file, nil)
			err := caller.Call(t.Context(), a.Link, "/link/v1/rejoin", offer, &reply)
			caller.Close()
			if (err == nil) != allowed || reply["willing"] != nil || reply["blocked"] != nil {
				t.Errorf("with the right token %v: %v, %v", allowed, reply, err)
			}
		}

		_, err := primary.site.Switchover(t.Context(), api.Switchover{DrainSeconds: 1})
		succeed(t, err)
		eventually(t, "the fence is permanent", func() bool { return former.groups.Link(groups.System).Fence.By.Number > 0 })
		talk(t, primary, []exchange{{"GET", "/api/link/rejoin", "", 200, `"none"`}, {"POST", "/api/link/rejoin", "", 204, ""}})
		eventually(t, "it is blocked", func() bool { return primary.rejoin.Status().State == api.RejoinBlocked })
		if reason := primary.rejoin.Status().Reason; accepts(former) || !strings.Contains(reason, "--link-token-file") {
			t.Fatalf("accepted %v: %s", accepts(former), reason)
		}
		eventually(t, "it is a problem", func() bool {
			_, text := ask(t, primary, "/api/problems")
			return strings.Contains(text, `"rejoin-blocked"`)
		})
		tokenIn(t, a.LinkTokenFile, "secret")
		eventually(t, "the node accepts", func() bool { return accepts(former) })
		stop(t, former)
		succeed(t, os.RemoveAll(filepath.Join(a.Data, datadir.ImagesDir))) // so that it needs a snapshot
		former = start(t, a)
		eventually(t, "the rejoin is done", func() bool { return primary.rejoin.Status().State == api.RejoinDone })
		follows(t, primary, former)
	})
}
