package management

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/telemetry"
)

// healthy is the view of a node of three at which all is well.
func healthy() *view {
	return &view{
		now: time.Unix(1e9, 0), node: "understudy@1", peer: "127.0.0.1", holdSeconds: 3600,
		cluster:      api.Cluster{Members: []api.Member{{ID: 1}, {ID: 2, Running: true}, {ID: 3, Running: true, Role: "learner"}}},
		groups:       []api.Group{{Group: 0, Leader: 2}, {Group: 1, Leader: 1}},
		versions:     map[string]string{"understudy@1": "0.2.0", "understudy@2": "0.2.0"},
		certificates: []api.Expiring{{File: "good", NotAfter: time.Unix(1e9, 0).Add(31 * 24 * time.Hour)}},
		link: api.Link{
			Groups: []api.LinkGroup{{Group: 1, State: "following"}}, Holds: []api.LinkHold{{Name: "s", Holding: true, Silent: 5, Held: 100 << 20, Left: 1 << 40}},
		},
	}
}

// ids are the problems of a view, grave ones with a mark.
func ids(list []api.Problem) (ids []string) {
	for _, p := range list {
		if p.What == "" || p.Why == "" || p.Remedy == "" || p.Since == 0 {
			ids = append(ids, "says too little: ")
		}
		if p.Severity == api.Critical {
			p.ID += "!"
		}
		ids = append(ids, p.ID)
	}
	return ids
}

func TestEachProblemIsSeen(t *testing.T) {
	soon := func(left time.Duration) []api.Expiring {
		return []api.Expiring{{Node: "understudy@1", File: "c.pem", Listener: "amqp/ssl", NotAfter: time.Unix(1e9, 0).Add(left)}}
	}
	for _, c := range []struct {
		want, says string
		change     func(v *view)
	}{
		{"", "", func(*view) {}},
		{"memory!", "It uses 5.0 GiB, and --memory-high allows 4.0 GiB", func(v *view) {
			v.alarms, v.process = telemetry.Alarms{Memory: true, MemoryLimitBytes: 4 << 30}, telemetry.Process{ResidentBytes: 5 << 30}
		}},
		{"disk!", "900.0 MiB are free, and --disk-free-min wants 1.0 GiB", func(v *view) {
			v.alarms, v.process = telemetry.Alarms{Disk: true, DiskLimitBytes: 1 << 30}, telemetry.Process{DiskFreeBytes: 900 << 20}
		}},
		{"read-only!", "no room", func(v *view) { v.cluster.ReadOnly = "no room" }},
		{"no-leader!", "group 1", func(v *view) { v.groups[1].Leader = 0 }},
		{"group-stopped!", "damage", func(v *view) { v.groups[1] = api.Group{Group: 1, Error: "damage"} }},
		{"node-silent", "members remove 2", func(v *view) { v.cluster.Members[1].Running = false }},
		{"link-halted!", "another history", func(v *view) { v.link.Groups[0].State, v.link.Groups[0].Error = "halted", new("another history") }},
		{"split-brain!", "not confirmed", func(v *view) { v.link.SplitBrain, v.link.SplitBrainReason = true, "not confirmed" }},
		{"hold-running-out", "for 1801 seconds", func(v *view) { v.link.Holds[0].Silent = 1801 }},
		{"hold-running-out", "begins another backup", func(v *view) { v.link.Holds[0].Name, v.link.Holds[0].Silent = "backup-b", 1801 }},
		{"", "", func(v *view) { v.link.Holds[0].Name, v.link.Holds[0].Left = "backup-b", 1<<20 }},
		{"hold-running-out", "has room for 1.0 MiB more", func(v *view) { v.link.Holds[0].Left = 1 << 20 }},
		{"hold-running-out!", "silent for more than", func(v *view) { v.link.Holds[0].Holding, v.link.Holds[0].Reason = false, "silent for more than 1h" }},
		{"certificate-expires", "c.pem, for amqp/ssl, ends on 8 October 2001", func(v *view) { v.certificates = soon(29 * 24 * time.Hour) }},
		{"certificate-expires!", "expires soon", func(v *view) { v.certificates = soon(time.Hour) }},
		{"certificate-expires!", "has expired", func(v *view) { v.certificates = soon(-time.Hour) }},
		{"certificate-expires!", "c.pem: permission denied", func(v *view) {
			v.certificates = []api.Expiring{{Node: "understudy@1", File: "c.pem", Listener: "amqp/ssl", Error: "open c.pem: permission denied"}}
		}},
		{"bridge-down", "no route to it", func(v *view) {
			v.bridges = []bridge.Status{{Name: "s", State: "retrying", Reason: "no route to it"}, {Name: "t", State: "running"}}
		}},
		{"versions-mixed", "understudy@1 with 0.2.0; understudy@2 with 0.3.0", func(v *view) { v.versions["understudy@2"] = "0.3.0" }},
		{"guest", "users delete guest", func(v *view) { v.guest = true }},
		{"port-without-tls", "--peer-tls-cert", func(v *view) { v.peer = "0.0.0.0" }},
		{"port-without-tls", "", func(v *view) { v.peer = "" }},
		{"", "", func(v *view) { v.peer, v.peerTLS = "0.0.0.0", true }},
	} {
		v := healthy()
		c.change(v)
		got := (&problems{}).evaluate(v)
		text := ""
		for _, p := range got {
			text += p.What + p.Why + p.Remedy
		}
		if strings.Join(ids(got), " ") != c.want || !strings.Contains(text, c.says) {
			t.Errorf("seen is %+v, want %s with %q", got, c.want, c.says)
		}
	}
}

func TestAProblemIsOneSinceTheFirstNodeHasSeenItAndOnceItHasLasted(t *testing.T) {
	var one, two problems
	v := healthy()
	v.groups[0].Leader, v.alarms.Memory, v.versions["understudy@2"] = 0, true, "new"
	first := v.now
	one.evaluate(v)
	v.now = first.Add(10 * time.Second)
	told := [][]api.Problem{one.evaluate(v), two.evaluate(v)}
	if got := together(first.Add(time.Second), told); !slices.Equal(ids(got), []string{"memory!"}) {
		t.Errorf("after a second: %+v", got)
	}
	if got := together(v.now, told); !slices.Equal(ids(got), []string{"memory!", "no-leader!"}) && !slices.Equal(ids(got), []string{"no-leader!", "memory!"}) || got[0].Since != first.UnixMilli() {
		t.Errorf("after ten: %+v", got)
	}
	if got := together(first.Add(7*24*time.Hour), told); len(got) != 3 || got[2].ID != api.ProblemVersions {
		t.Errorf("after a week: %+v", got)
	}
	one.evaluate(healthy())
	if again := one.evaluate(v); again[0].Since != v.now.UnixMilli() {
		t.Errorf("what was over and comes again has the time %d", again[0].Since)
	}
}

func TestWhatHasJustBegunIsToldBeforeWhatCanWait(t *testing.T) {
	told := [][]api.Problem{{{ID: api.ProblemGuest, Severity: api.Warning, Since: 1}, {ID: api.ProblemNodeSilent, Severity: api.Warning, Since: 100_000}}}
	if got := together(time.UnixMilli(200_000), told); len(got) != 2 || got[0].ID != api.ProblemNodeSilent {
		t.Errorf("%+v", got)
	}
}

func TestOnAStandbyThoseNodesRunThatAnswer(t *testing.T) {
	w := problems{}
	if up := w.answering([]uint64{1, 2}); !up[1] || !up[2] {
		t.Errorf("before they were asked: %v", up)
	}
	w.versions = map[string]string{"understudy@1": "0.2.0"}
	if up := w.answering([]uint64{1, 2}); !up[1] || up[2] {
		t.Errorf("when one has not answered: %v", up)
	}
}
