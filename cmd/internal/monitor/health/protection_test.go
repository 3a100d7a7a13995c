package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/link/wire"
)

var stranded = &api.PlanConnections{Stranded: 1, StrandedHosts: []string{"10.0.0.9"}}

func accounts(obstacle string, age time.Duration) func(*Facts) {
	return func(f *Facts) {
		f.Link.Readiness = map[string]wire.Readiness{"standby-s": {Obstacle: obstacle, CompleteUntil: start.Add(-age).UnixMilli()}}
	}
}

// standbyWith gives a primary the current account of a standby whose facts have a change.
func standbyWith(change func(*Facts)) func(*Facts) {
	return func(f *Facts) {
		r := changed(healthy(), changes{asStandby, change}).fitness().Readiness
		r.CompleteUntil = start.Add(-time.Second).UnixMilli()
		f.Link.Readiness = map[string]wire.Readiness{"standby-s": r}
	}
}

// damagedAt makes the replicas of group 1 unusable at node 1 and at some others.
func damagedAt(others ...uint64) func(*Facts) {
	return func(f *Facts) {
		f.Groups[1].Voters = []uint64{1, 2, 3}
		f.Unusable = []api.IncompleteReplica{{Group: 1, Reason: "damaged"}}
		for _, id := range others {
			f.Members[id-1].Report.Unusable = f.Unusable
		}
	}
}

func TestTheStatedLossFollowsFromEvidence(t *testing.T) {
	current := accounts("", time.Second)
	relayed := func(f *Facts) {
		f.Members[1].Report.Standbys = map[string]Account{"standby-s": {CompleteAge: new(0.5)}}
	}
	ldap := func(f *Facts) { f.LoginProbes = map[string]string{"ldap": ""} }
	mqtt := func(f *Facts) { f.ClientPorts = []string{"mqtt"} }
	local := func(f *Facts) { f.LocalLogins = true }
	alarmed := standbyWith(func(f *Facts) { f.Disk.Alarm = true })
	expired := standbyWith(func(f *Facts) {
		f.Certificates = []api.Expiring{{Listener: "amqp/ssl", NotAfter: start.Add(-time.Hour)}}
	})
	limits := func(primary, standby int64) func(*Facts) {
		return func(f *Facts) {
			f.MessageBytesMax = primary
			standbyWith(func(f *Facts) { f.MessageBytesMax = standby })(f)
		}
	}
	onLoopback := func(f *Facts) {
		f.ClientPorts, f.PublicPorts = []string{"amqp"}, []string{"amqp"}
		standbyWith(func(f *Facts) { f.ClientPorts = []string{"amqp"} })(f)
	}
	passedOver := func(f *Facts) { f.Link.PassedOver = true }
	guarded := func(f *Facts) { f.Link.Automatic = &api.Failover{Protected: true, AfterSeconds: 3} }
	for name, c := range map[string]struct {
		changes      changes
		losses, says string // the losses are those of a synchronous and an asynchronous vhost
	}{
		"a current standby":        {changes{current}, "0 1.1", "true If this site is lost now, an operator"},
		"through another member":   {changes{relayed}, "0 3.6", "true"},
		"behind the mode's start":  {changes{accounts("", 7*time.Second)}, "7.1 7.1", "false Replication is weaker"},
		"far behind":               {changes{accounts("", time.Minute)}, "60.1 60.1", "false The standby is 1m0s behind"},
		"a clock was set back":     {changes{accounts("", -time.Minute)}, "? ?", "false"},
		"an obstacle":              {changes{accounts("no copy", time.Second)}, "? ?", "false The standby could not take over: no copy"},
		"an older standby":         {nil, "? ?", "false The standby has not reported"},
		"an absent standby":        {changes{current, standbyGone}, "? ?", "false The standby is not connected"},
		"a node without a quorum":  {changes{current, leaderless}, "? ?", "false This node serves no clients"},
		"a stranded sidecar":       {changes{current, func(f *Facts) { f.Link.Connections = stranded }}, "0 1.1", "false Sidecars cannot"},
		"a missing login backend":  {changes{current, ldap}, "0 1.1", "false The standby has no settings for the login backend ldap"},
		"a missing listener":       {changes{current, mqtt}, "0 1.1", "false The standby has no settings for the listener mqtt"},
		"no local users":           {changes{current, local}, "0 1.1", "false The standby has no settings for the login backend local"},
		"a listener on loopback":   {changes{onLoopback}, "0 1.1", "false The standby has no settings for a listener amqp that other"},
		"an expired certificate":   {changes{expired}, "0 1.1", "false The standby would block or refuse clients: a certificate"},
		"a lower limit":            {changes{limits(2, 1)}, "0 1.1", "false The standby has no settings for messages as large"},
		"a higher limit":           {changes{limits(1, 2)}, "0 1.1", "true"},
		"an alarm at the standby":  {changes{alarmed}, "0 1.1", "false The standby would block"},
		"at a standby":             {changes{asStandby}, "0.3 0.3", "true If the primary is lost now"},
		"with a witness":           {changes{asStandby, guarded}, "0 0.3", "true If the primary is lost now, this site takes over"},
		"passed over":              {changes{asStandby, passedOver}, "? ?", "false The standby could not take over: the primary has"},
		"one intact replica":       {changes{asStandby, guarded, damagedAt(2)}, "0 0.3", "true"},
		"no intact replica":        {changes{asStandby, guarded, damagedAt(2, 3)}, "? ?", "false The standby could not take over"},
		"the intact one is absent": {changes{asStandby, damagedAt(2), dead(3)}, "? ?", "false The standby could not take over"},
	} {
		f := changed(healthy(), c.changes)
		p := Protection(f, Survey{
			Modes:            []api.VhostMode{{Vhost: "a", Mode: "sync", InForce: "sync"}, {Vhost: "b", Mode: "async", InForce: "async"}},
			Unforced:         func(string) bool { return true },
			SynchronousSince: func(string) map[string]time.Time { return map[string]time.Time{"a": start.Add(-5 * time.Second)} },
			Connections:      func(string) *api.PlanConnections { return f.Link.Connections },
		})
		losses := []string{"?", "?"}
		for i, v := range p.Vhosts {
			if v.Loss != nil {
				losses[i] = fmt.Sprint(*v.Loss)
			}
		}
		if says := fmt.Sprint(p.Protected, " ", p.Summary); strings.Join(losses, " ") != c.losses || !strings.HasPrefix(says, c.says) {
			t.Errorf("%s: %v, %s", name, losses, says)
		}
		if plan := Plan(f, nil); f.Standby && (plan.Planned != p.Protected || (plan.Loss != nil) != p.Protected) {
			t.Errorf("%s: the plan is %+v", name, plan)
		}
	}
}

func TestTheAnswerNamesWhatAManualFailoverLeavesOpen(t *testing.T) {
	f := changed(healthy(), changes{standbyWith(func(f *Facts) { f.HasWitness = true })})
	p := Protection(f, Survey{
		Modes:            []api.VhostMode{{Vhost: "a", Mode: "sync", InForce: "sync"}},
		Unforced:         func(string) bool { return true },
		SynchronousSince: func(string) map[string]time.Time { return map[string]time.Time{"a": start.Add(-time.Hour)} },
		Connections:      func(string) *api.PlanConnections { return new(api.PlanConnections) },
	})
	for _, want := range []string{"no message is lost", "definitions of the last 1.1 seconds may be lost", "--force if the witness"} {
		if !strings.Contains(p.Summary, want) {
			t.Errorf("the answer lacks %q: %s", want, p.Summary)
		}
	}
}

func TestAStandbyNeedsAQuorumOfDisksThatRespond(t *testing.T) {
	f := changed(healthy(), changes{asStandby})
	f.Groups[1].Voters = []uint64{1, 2, 3}
	for i, want := range []string{"", "its disks do not respond"} {
		f.Members[i+1].Report.DiskSpeed.Stalled = true
		if got := f.fitness().Obstacle; got != want {
			t.Errorf("with %d stalled disks, the obstacle is %q", i+1, got)
		}
	}
}
