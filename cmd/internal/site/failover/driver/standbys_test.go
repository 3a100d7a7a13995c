package driver

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
)

func TestNoSwitchoverPassesAStandbyThatMayTakeOver(t *testing.T) {
	check(t, facts.Table{
		"on":                 "",
		"guarded: on":        "automatic failover could also promote the standby b...",
		"guarded: on paused": "automatic failover could also promote the standby b...",
		"guarded: on waived": "",
	}, func(r *rig) string { return facts.Result(errors.Join(r.MaySwitchTo("b"), r.MaySwitchTo("c"))) })
}

func TestAStandbysResultInvitesNoOtherToTheTestOfTheWitness(t *testing.T) {
	check(t, facts.Table{"from=b race=x raced=x": "raced b"}, func(r *rig) string {
		r.race.Standby = "b"
		note, _ := json.Marshal(r.message)
		r.Beat("b", note)
		return facts.Result(facts.If(r.race.Done, "raced"), r.race.Standby)
	})
}

// list stores a list of sites with a primary and its standbys, the first of which is the successor.
func (r *rig) list(primary, standbys string) {
	err := r.roster.Change(r.ctx, func(l *roster.List) {
		*l = roster.List{Revision: l.Revision, Deployment: l.Deployment}
		l.Lead(roster.Site{Cluster: primary}, entry.Generation{}, nil)
		for cluster := range strings.FieldsSeq(standbys) {
			l.Enter(roster.Site{Cluster: cluster, Name: strings.ToUpper(cluster), Source: primary})
		}
	})
	if err != nil {
		r.t.Fatal(err)
	}
}

func TestOnlyTheSuccessorOrALoneStandbyHasNoRivals(t *testing.T) {
	check(t, facts.Table{"": "b: c:B, D d:B, C alone:"}, func(r *rig) string {
		of := func(cluster string) string {
			return rivals(r.roster.Await(), &failover.Site{Cluster: cluster, Source: self})
		}
		r.list(self, "b c d")
		result := facts.Result("b:"+of("b"), "c:"+of("c"), "d:"+of("d"))
		r.list(self, "")
		return result + " alone:" + of("b")
	})
}

func TestAutomaticFailoverIsAnnouncedOnceTheSuccessorHasItsSettings(t *testing.T) {
	for _, c := range []struct {
		words, primary, standbys string
		copied, replayed, want   bool
	}{
		{"on", self, "b c", true, true, true},
		{"on", self, "", true, false, true},
		{"on", self, "b c", true, false, false},
		{"on", self, "c b", true, true, false},
		{"on", self, "b c", false, true, false},
		{"on", "other", "b c", true, true, false},
		{"was-on", self, "b c", true, true, false},
		{"on deposed", self, "b c", true, true, false},
	} {
		check(t, facts.Table{c.words: facts.If(c.want, "announced b")}, func(r *rig) string {
			r.list(c.primary, c.standbys)
			r.mirror = mirror{since: 5}
			if c.copied {
				r.mirror.settings = r.site.State.Settings
			}
			r.position.Store(map[bool]uint64{true: 5, false: 4}[c.replayed])
			r.do(r.noteAnnouncement)
			s := r.refresh()
			return facts.If(s.State.Announced, "announced", cmp.Or(s.Successor, "b"))
		})
	}
}

func TestAStandbyIsStuckWhileItStoresNothingThatItLacks(t *testing.T) {
	check(t, facts.Table{"on peer=0s": "0s 3s 0s stored 3s 0s stored 0s"}, func(r *rig) (result string) {
		for _, position := range []uint64{0, 0, 1, 1, 1000, 1000} {
			r.position.Store(position)
			stuck, stored := r.measureProgress(&failover.Site{})
			result = facts.Result(result, stuck, facts.If(stored == r.now() && position > 0, "stored"))
			time.Sleep(3 * time.Second)
		}
		return result
	})
}

func TestAGroupWhoseEntriesWaitInVainHasNoQuorum(t *testing.T) {
	for _, c := range []struct {
		behind             [2]uint64 // the commit index, at the start and after stuckAfter
		standbyHangs, want bool
	}{{[2]uint64{0, 0}, false, true}, {[2]uint64{2, 1}, false, true}, {[2]uint64{1, 1}, false, false}, {[2]uint64{1, 1}, true, true}} {
		check(t, facts.Table{"on": facts.Result(true, c.want)}, func(r *rig) string {
			last := r.o.Groups.Status(1).LastIndex
			first := r.commits(1, last-c.behind[0])
			time.Sleep(stuckAfter)
			r.node.Peer.Stalled, r.node.PeerAt = c.standbyHangs, r.now()
			return facts.Result(first, r.commits(1, last-c.behind[1]))
		})
	}
	d := Driver{o: Options{PeerStalled: func(id uint64) bool { return id <= 2 }}}
	if !d.tooManyDisksHang([]uint64{1, 2, 3, 4}) || d.tooManyDisksHang([]uint64{2, 3, 4}) || d.tooManyDisksHang(nil) {
		t.Error("the voters whose disks work are miscounted")
	}
}
