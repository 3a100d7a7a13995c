package driver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/internal/facts"
)

func TestOnlyTheAwaitedStandbysEchoOfThisProcessExtendsTheLease(t *testing.T) {
	check(t, facts.Table{
		"from=b":                "lease=1s",
		"from=b stamp=-1h":      "lease=0s",
		"from=b former-process": "",
		"from=c":                "",
		"from=b unopened":       "",
		"from=b no-witness":     "",
		"on from=b no-witness":  "lease=1s",
		"active from=b":         "lease=1s",
		"active seq=0 from=b":   "",
		"from=b race=x raced=x": "lease=1s raced",
		"from=b race=x raced=y": "lease=1s",
		"standby: from=b":       "",
	}, func(r *rig) string {
		note, _ := json.Marshal(r.message)
		r.Beat("b", note)
		return facts.Result(r.age("lease", r.node.Lease), facts.If(r.race.Done, "raced"))
	})
	check(t, facts.Table{"guarded: from=b": "lease=1s", "guarded: from=c": ""}, func(r *rig) string {
		note, _ := json.Marshal(r.message)
		r.Beat(r.message.Cluster, note)
		return r.age("lease", r.node.Lease)
	})
}

// echo describes the stamp in the standby's next heartbeat.
func (r *rig) echo() string {
	var e envelope
	if json.Unmarshal(r.Note("address"), &e) != nil {
		return "silent"
	}
	return r.age("echo", e.Stamp.At)
}

func TestOnlyAProvenLeaderOfTheStandbyEchoesThePrimary(t *testing.T) {
	check(t, facts.Table{
		"promoted: proven from=primary":             "silent",
		"standby: proven from=primary no-witness":   "silent",
		"standby: proven from=primary":              "echo=1s answered=0s",
		"standby: proven wait=1s from=primary":      "answered=0s",
		"standby: from=primary":                     "answered=0s",
		"standby: from=primary detour":              "answered=0s kept",
		"standby: from=primary races=x":             "answered=0s x",
		"standby: from=primary race=x":              "answered=0s x",
		"standby: from=primary races=x deposed":     "answered=0s",
		"standby: proven active seq=0 from=primary": "",
	}, func(r *rig) string {
		note, _ := json.Marshal(r.message)
		r.Heard("address", []byte("malformed"))
		r.Heard("address", note)
		r.Heard("another", note)
		return facts.Result(r.echo(), r.age("answered", r.detour.answered), facts.If(len(r.takeAnswers()) == 2, "kept"), r.race.Name)
	})
}

func TestAFollowerCarriesEachNoteOfItsLeaderOnce(t *testing.T) {
	check(t, facts.Table{"follower standby: from=primary": "echo=... then nothing"}, func(r *rig) string {
		r.other.site.Led = r.now()
		note, _ := json.Marshal(r.message)
		r.do(r.share)
		r.Heard("address", note)
		r.do(r.share)
		r.do(r.share)
		return facts.Result(r.echo(), "then", cmp.Or(r.echo(), "nothing"))
	})
}

func TestAFollowerLearnsWhatItsLeaderKnows(t *testing.T) {
	check(t, facts.Table{
		"leader: on":                          "",
		"leader: on lease=1s peer=2s":         "lease=1s peer=2s heard=2s",
		"leader: on lease=0s cancelled":       "",
		"leader: on lease=2s others-lease=1s": "lease=1s",
		"leader: on active probed polled":     "contact=0s known",
		"leader: on active=b pair=q polled":   "sighted=q",
		"leader standby: on peer=2s":          "detour",
	}, func(r *rig) string {
		synctest.Wait()
		follower, began := r.other, r.now()
		follower.share(r.ctx, new(follower.refresh()))
		_, n := follower.snapshot()
		age := func(name string, at failover.Time) string {
			return facts.If(at != 0, fmt.Sprint(name, "=", (began-at).Truncate(time.Second)))
		}
		pair := follower.sighting.Record.Pair
		return facts.Result(age("lease", n.Lease), age("peer", n.PeerAt), age("heard", n.Heard), age("contact", n.Contact),
			facts.If(n.Known.Seq > 0, "known"), facts.If(pair != "", "sighted="+pair), facts.If(follower.detour.wanted, "detour"))
	})
}

func TestALeaderCountsOnlyFollowersWithAWitness(t *testing.T) {
	check(t, facts.Table{
		"follower: on":            "complete",
		"follower: on probed":     "complete relays",
		"follower: on no-witness": "",
	}, func(r *rig) string {
		r.do(r.share)
		result := facts.Result(facts.If(r.other.refresh().Complete, "complete"), facts.If(len(r.other.offered) > 0, "relays"))
		time.Sleep(failover.DefaultAfter)
		return facts.Result(result, facts.If(r.other.refresh().Complete, "for ever"))
	})
}

func TestANodeAnswersNoPeerBeforeItHasReadItsState(t *testing.T) {
	var d Driver
	_, digestErr := d.answerDigest(2, digest{})
	if _, relayErr := d.relay(2, relayMessage{}); digestErr == nil || relayErr == nil {
		t.Errorf("a digest returns %v, and a relayed request %v", digestErr, relayErr)
	}
}

func TestALeaseIsBorrowedWhenItGetsOld(t *testing.T) {
	check(t, facts.Table{
		"leader guarded: lease=1s others-lease=0s":    "lease=0s lender",
		"leader guarded: lease=900ms others-lease=0s": "lease=900ms",
		"leader guarded: others-lease=1s":             "lease=1s",
		"leader guarded: others-lease=0s cancelled":   "",
		"leader guarded:":                             "",
		"leader guarded fenced: others-lease=0s":      "",
		"leader: others-lease=0s":                     "",
	}, func(r *rig) string {
		r.do(r.borrow)
		age := fmt.Sprint("lease=", (r.now() - r.node.Lease).Truncate(100*time.Millisecond))
		return facts.Result(facts.If(r.node.Lease != 0, age), facts.If(len(r.lent) > 0, "lender"))
	})
}
