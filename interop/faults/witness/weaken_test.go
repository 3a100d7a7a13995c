//go:build interop

package witness

import (
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/harness"
)

// The admin ports stay reachable, so an operator can still command the isolated primary.
func TestNoCommandMakesAnIsolatedPrimaryConfirmAlone(t *testing.T) {
	command := func(args ...string) func(*rig) {
		return func(r *rig) { // it fails, or waits for the standby
			start(r.t, exec.Command(harness.Binary(r.t), append(args, "--admin-url", "http://"+r.node(first).Admin)...))
		}
	}
	policy := func(definition string) func(*rig) {
		return command("policies", "set", "link", ".*", "--apply-to", "vhost", definition)
	}
	restart := func(change func(*harness.Node)) func(*rig) {
		return func(r *rig) {
			policy(`{"link-confirm":"async"}`)(r)
			time.Sleep(seconds(0.5))
			r.sites[first].KillAll()
			for _, n := range r.sites[first].Members() {
				change(n)
			}
			r.restart(first)
		}
	}
	for name, weaken := range map[string]func(*rig){
		"async":   policy(`{"link-confirm":"async"}`),
		"bounded": policy(`{"link-confirm":"bounded","link-max-lag":"10m"}`),
		"degrade": policy(`{"link-confirm":"sync","link-on-loss":"degrade(1ms)"}`),
		"disable": command("link", "failover", "disable"),
		"pause":   command("link", "failover", "pause"),
		"enable":  command("link", "failover", "enable", "--after", "1m"),
		"forget":  func(r *rig) { command("link", "forget", "standby-"+r.status(second).Cluster)(r) },
		"restart": restart(func(*harness.Node) {}),
		"restart without witness and link port": restart(func(n *harness.Node) {
			for _, flag := range []string{"--witness", "--witness-token-file", "--link-serve-token-file", "--link-fence-token-file"} {
				n.Without(flag)
			}
		}),
	} {
		t.Run(name, func(t *testing.T) {
			r := pair(t, startEtcd)
			l := r.startLoad("/", "q", false)
			r.awaitProtected()
			r.net.isolate(first, second, third)
			cut := time.Now()
			weaken(r)
			l.awaitConfirm(second, cut)
			r.awaitOutput(second, `"nothing_can_be_missing":true`, "link", "promote", "--json")
			if alone := l.confirmedSince(first, cut); len(alone) > 1 { // one may have been under way
				t.Errorf("the isolated primary confirmed %d messages", len(alone))
			}
			l.verify()
		})
	}
}

func TestAPromotionReportsThatAReplicatedPolicyAllowsLoss(t *testing.T) {
	r := pair(t, startEtcd)
	l := r.startLoad("/", "q", false)
	check(t, r.setPolicy("/", `{"link-confirm":"async"}`))
	r.net.isolate(first, second, third)
	cut := time.Now()
	l.awaitConfirm(second, cut)
	r.awaitOutput(second, `"nothing_can_be_missing":false`, "link", "promote", "--json")
	if len(l.confirmedSince(first, cut)) < 2 {
		t.Error("the primary confirmed nothing alone")
	}
}

func TestAPrimaryWithoutStandbyAndWitnessServesOnlyByForce(t *testing.T) {
	r := pair(t, startEtcd)
	l, standby := r.startLoad("/", "q", false), r.status(second).Cluster
	r.sites[second].KillAll()
	r.net.isolate(first, third)
	r.awaitOutput(first, "reaches neither its standby nor the witness", "problems")
	r.refuses(first, "--other-site "+standby, "link", "failover", "disable", "--force")
	r.must(first, "link", "failover", "disable", "--force", "--other-site", standby)
	l.awaitConfirm(first, time.Now())
	r.net.heal()
	r.restart(second)
	r.await(second, "without failover", func(s status) bool { return s.Failover.Summary == "" && s.Role == "standby" })
	r.enable()
	r.must(first, "link", "failover", "disable")
	r.sites[first].KillAll()
	r.staysStandby(seconds(5))
	r.restart(first)
	l.verify()
}

func TestAStandbyThatReturnsAfterAForcedDisableDoesNotTakeOver(t *testing.T) {
	r := pair(t, startEtcd)
	l, standby := r.startLoad("/", "q", false), r.status(second).Cluster
	r.sites[second].KillAll()
	r.net.isolate(first, second, third)
	r.must(first, "link", "failover", "disable", "--force", "--other-site", standby)
	l.awaitConfirm(first, time.Now())
	r.net.connect(first, third)
	r.restart(second)
	r.awaitOutput(second, "the primary confirms without waiting for this standby", "link", "status")
	r.staysStandby(seconds(6))
	l.verify()
}

// confirmedSince returns a site's confirms after a time. Unlike missing, it includes those of
// messages that the same site has delivered.
func (l *load) confirmedSince(site party, since time.Time) (list []confirm) {
	l.locked(func() {
		list = slices.DeleteFunc(slices.Clone(l.confirms), func(c confirm) bool { return c.site != site || !c.at.After(since) })
	})
	return list
}
