//go:build interop

package witness

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

// Case 16 is in cmd/internal/failover.

// pair returns a protected pair in network namespaces.
func pair(t *testing.T, startStore func(*testing.T, string) store) *rig {
	if !*long {
		t.Fatal("the cases need -long: run make failover ONLY=witness")
	}
	return protectedPair(t, startStore)
}

func TestCase01TheActiveSiteGoesDark(t *testing.T) {
	var times []time.Duration
	for name, startStore := range map[string]func(*testing.T, string) store{"etcd": startEtcd, "consul": startConsul, "s3": startMinIO} {
		for i := range *runs {
			t.Run(fmt.Sprint(name, "/", i), func(t *testing.T) {
				r := pair(t, startStore)
				l := r.startLoad("/", "q", false)
				time.Sleep(rand.N(time.Second))
				r.net.isolate(first, second, third, clients)
				took := l.awaitConfirm(second, time.Now())
				times = append(times, took)
				r.within("clients are served again", took, 12)
				l.verify()
			})
		}
	}
	mostlyWithin(t, times, 5)
}

// mostlyWithin checks a time bound for 95 % of the failovers.
func mostlyWithin(t *testing.T, times []time.Duration, bound float64) {
	if len(times) == 0 {
		return
	}
	slices.Sort(times)
	n, p95 := len(times), times[(len(times)*95+99)/100-1]
	if t.Logf("%d failovers: median %v, 95th percentile %v, longest %v", n, times[n/2], p95, times[n-1]); p95 > seconds(bound) {
		t.Errorf("more than 5 %% of the failovers took longer than %v: %v", seconds(bound), times)
	}
}

func TestCase02AnIsolatedPrimaryConfirmsAndDeliversNothingThatTheOtherSiteLacks(t *testing.T) {
	r := pair(t, startEtcd)
	backlog := full(100_000, 10_000)
	r.fill("q", backlog, 0)
	queue, stream := r.startLoad("/", "q", false), r.startLoad("/", "s", true)
	r.awaitProtected()
	r.net.isolate(first, second, third)
	cut := time.Now()
	if err := r.node(first).Put(t.Context(), "/api/users/late", `{"password":"`+secret+`","tags":""}`); err == nil {
		t.Error("the isolated primary reported success for a user that the standby lacks")
	}
	for _, l := range []*load{queue, stream} {
		l.awaitConfirm(second, cut)
		l.verify()
	}
	// A new reader finds at the second site whatever the first has delivered from the stream.
	again := &load{r: r, vhost: "/", queue: "s", stream: true, received: map[string]party{}}
	stream.locked(func() {
		for id := range stream.received {
			again.confirms = append(again.confirms, confirm{id: id})
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	again.stop = func() {}
	defer cancel()
	go again.reconnect(ctx, "auditor", again.consume)
	again.verify()
	for i := range backlog {
		queue.confirms = append(queue.confirms, confirm{id: fmt.Sprint("backlog ", i), site: second})
	}
	queue.verify()
}

func TestCase03ACutLinkOrADeadStandbyOnlyPausesConfirms(t *testing.T) {
	for name, fault := range map[string]func(*rig){
		"both ways":        func(r *rig) { r.net.isolate(first, second) },
		"to the standby":   func(r *rig) { r.net.drop(first, second) },
		"from the standby": func(r *rig) { r.net.drop(second, first) },
		"standby killed":   func(r *rig) { r.sites[second].KillAll() },
	} {
		t.Run(name, func(t *testing.T) {
			r := pair(t, startEtcd)
			l := r.startLoad("/", "q", false)
			began := time.Now()
			fault(r)
			l.awaitConfirm(first, began.Add(seconds(6)))
			r.within("confirms pause", l.longestPause(began), 5)
			r.awaitOutput(first, "(exposed,", "problems")
			r.net.heal()
			r.restart(second)
			r.awaitProtected()
			r.staysStandby(0)
			if l.verify(); l.connections != 2 {
				t.Errorf("two clients made %d connections", l.connections)
			}
			for _, n := range r.sites[first].Members() {
				if strings.Contains(n.LogTail(1<<24), "refuses clients") {
					t.Errorf("node %d lost its lease", n.ID)
				}
			}
		})
	}
}

// inMemory puts the directories that a test makes afterwards on a tmpfs. All six nodes share one
// disk, and a virtual one can stall a single fsync for longer than a bound of 100 ms.
func inMemory(t *testing.T) {
	harness.Binary(t) // it is built elsewhere
	dir := t.TempDir()
	check(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, ""))
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	t.Setenv("TMPDIR", dir)
}

func TestCase04TheWitnessIsDownAndThenTheStandbyDies(t *testing.T) {
	inMemory(t)
	r := pair(t, startEtcd)
	l := r.startLoad("/", "q", false)
	began := time.Now()
	r.net.isolate(third, first, second)
	r.awaitOutput(first, "(witness-silent,", "problems")
	r.awaitOutput(second, "gave up automatic failover", "link", "status")
	r.staysStandby(full(5*time.Minute, 40*time.Second) - time.Since(began))
	r.within("confirms pause without the witness", l.longestPause(began), 0.1+0.05) // and one round trip of the publisher
	r.sites[second].KillAll()
	r.within("confirms pause without the standby too", l.awaitConfirm(first, time.Now().Add(seconds(0.2))), 5)
	r.net.heal()
	r.restart(second)
	r.awaitProtected()
	l.verify()
}

func TestCase05OneLostNodeIsNoFailoverAndALostQuorumIs(t *testing.T) {
	r := pair(t, startEtcd)
	l := r.startLoad("/", "q", false)
	for p := first; p <= second; p++ {
		for _, n := range r.sites[p].Members() {
			n.Kill9()
			l.awaitConfirm(first, time.Now().Add(seconds(5)))
			r.staysStandby(0)
			r.restart(p)
			check(t, n.WaitReady(t.Context()))
			r.awaitProtected()
		}
	}
	r.sites[first].Node(1).Kill9()
	r.sites[first].Node(2).Kill9()
	r.within("clients are served again", l.awaitConfirm(second, time.Now()), 12)
	l.verify()
}

func TestCase06APrimaryThatDiesWhileExposedIsReplacedOnlyByForce(t *testing.T) {
	r := pair(t, startEtcd)
	l, primary := r.startLoad("/", "q", false), r.status(first).Cluster
	r.net.isolate(first, second)
	l.awaitConfirm(first, time.Now().Add(seconds(6)))
	r.sites[first].KillAll()
	r.staysStandby(full(time.Minute, seconds(6)))
	r.awaitOutput(second, "does not take over: the primary confirms without waiting for this standby", "link", "status")
	r.refuses(second, "confirms without waiting", "link", "promote")
	r.refuses(second, "--other-site "+primary, "link", "promote", "--force")
	r.must(second, "link", "promote", "--force", "--other-site", primary)
	l.awaitConfirm(second, time.Now())
	r.awaitOutput(second, "no standby is reachable", "link", "status")
}

func TestCase07AFrozenPrimaryIsFencedWhenItResumes(t *testing.T) {
	for name, clock := range map[string]struct{ before, after string }{
		"its clocks are an hour ahead":    {"1h", "1h"},
		"its clocks are an hour behind":   {"-1h", "-1h"},
		"its clocks are set back an hour": {"0s", "-1h"},
		"its clocks jump an hour ahead":   {"0s", "1h"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, startEtcd, "", func(p party, o *harness.Options) {
				if p == first {
					o.Cuttable, o.Env = true, []string{"POWERCUT_FAULTS=1"}
					place := o.NodeArgs
					o.NodeArgs = func(n *harness.Node) []string { setClock(t, n, clock.before); return place(n) }
				}
			})
			r.enable()
			r.freezeAndResume(clock.after)
		})
	}
}

// setClock offsets the wall clock of a node that was started with POWERCUT_FAULTS.
func setClock(t *testing.T, n *harness.Node, offset string) {
	check(t, os.WriteFile(n.Data+".clock", []byte(offset), 0o600))
}

func (r *rig) freezeAndResume(clock string) {
	t, l := r.t, r.startLoad("/", "q", false)
	r.awaitProtected()
	for _, n := range r.sites[first].Members() {
		check(t, n.Pause())
		setClock(t, n, clock)
	}
	paused := time.Now()
	l.awaitConfirm(second, paused)
	time.Sleep(full(30*time.Second, 0) - time.Since(paused))
	r.net.isolate(first, second) // so that only the witness can tell it
	for _, n := range r.sites[first].Members() {
		check(t, n.Resume())
	}
	resumed := time.Now()
	r.await(first, "fenced", func(s status) bool { return s.Fenced || s.Role == "standby" })
	r.within("the former primary is fenced", time.Since(resumed), 2)
	l.verify()
}

func TestCase09AFlappingLinkCausesNoFailoverAndFewExposures(t *testing.T) {
	r := pair(t, startEtcd)
	l, random := r.startLoad("/", "q", false), rand.New(rand.NewPCG(9, 35))
	for end := time.Now().Add(full(10*time.Minute, time.Minute)); time.Now().Before(end); {
		r.net.isolate(first, second)
		r.staysStandby(seconds(8 * random.Float64()))
		r.net.heal()
		r.staysStandby(seconds(15 * random.Float64()))
	}
	l.verify()
	exposures := strings.Count(r.node(first).LogTail(1<<24), "the standby may not take over until it has caught up") / 3 // data groups
	if t.Logf("%d exposures", exposures); exposures < 1 || exposures > 7 {
		t.Error("want 1 to 7 exposures")
	}
}

func (r *rig) setPolicy(vhost, definition string) error {
	return r.node(first).Put(r.t.Context(), "/api/policies/"+url.PathEscape(vhost)+"/link", `{"pattern":".*","apply-to":"vhost","definition":`+definition+`}`)
}

func TestCase10ABoundedVhostLosesItsLagAndASyncVhostNothing(t *testing.T) {
	r := pair(t, startEtcd)
	const sync, bounded = `{"link-confirm":"sync","link-on-loss":"degrade(30s)"}`, `{"link-confirm":"bounded","link-max-lag":"1s"}`
	for _, vhost := range []string{"a", "b", "bounded"} { // the third shares the group of the first vhost
		check(t, harness.MakeVhost("http://"+r.node(first).Admin, vhost))
	}
	check(t, errors.Join(r.setPolicy("/", sync), r.setPolicy("bounded", bounded)))
	strict, lossy := r.startLoad("/", "q", false), r.startLoad("bounded", "q", false)
	r.awaitOutput(first, "except up to link-max-lag of confirms in the vhosts bounded", "link", "status")
	r.net.isolate(first, second, third)
	cut := time.Now()
	go func() { _ = r.setPolicy("/", sync) }() // the answer waits for the standby
	go func() { _ = r.setPolicy("bounded", bounded) }()
	strict.awaitConfirm(second, cut)
	strict.verify()
	lossy.awaitConfirm(second, time.Now())
	alone := lossy.confirmedSince(first, cut)
	if len(alone) < 2 {
		t.Fatal("the bounded vhost waited like a sync one")
	}
	r.within("the bounded vhost confirms alone", alone[len(alone)-1].at.Sub(alone[0].at), 1)
}

func TestCase11APauseAllowsNoFailoverAndASwitchoverNeedsNoWitness(t *testing.T) {
	r := pair(t, startEtcd)
	l := r.startLoad("/", "q", false)
	r.must(first, "link", "failover", "pause")
	r.awaitOutput(first, "(failover-paused,", "problems")
	r.sites[first].KillAll()
	r.staysStandby(seconds(8))
	r.restart(first)
	l.awaitConfirm(first, time.Now())
	r.must(first, "link", "failover", "resume")
	r.awaitProtected()
	r.net.isolate(third, first, second)
	r.must(second, "link", "switchover")
	l.awaitConfirm(second, time.Now())
	l.verify()
	r.net.heal()
	promoted := r.status(second).Cluster
	r.awaitOutput(second, `"active":"`+promoted, "link", "status", "--json")
}

// withoutConditions is Consul behind a proxy that drops the condition of every write.
func withoutConditions(t *testing.T, host string) store {
	s := startConsul(t, host)
	consul, err := url.Parse(strings.TrimPrefix(s.url, "consul+"))
	check(t, err)
	proxy := httptest.NewUnstartedServer(&httputil.ReverseProxy{Transport: direct.Transport, Rewrite: func(r *httputil.ProxyRequest) {
		query := r.In.URL.Query()
		query.Del("cas")
		r.Out.URL.Scheme, r.Out.URL.Host, r.Out.URL.RawQuery = "http", consul.Host, query.Encode()
	}})
	_ = proxy.Listener.Close()
	proxy.Listener, err = net.Listen("tcp", host+":0")
	check(t, err)
	proxy.Start()
	t.Cleanup(proxy.Close)
	s.url = "consul+" + proxy.URL + "/mq"
	return s
}

func TestCase12AStoreThatIgnoresConditionsIsRefused(t *testing.T) {
	r := newRig(t, withoutConditions, "")
	check(t, harness.Await(harness.Patience, func(context.Context) error {
		if out, err := r.cli(first, "link", "failover", "enable"); err == nil || !strings.Contains(out, "ignores the conditions") {
			return errors.New(out)
		}
		return nil
	}))
	if s := r.status(first); s.Failover.Summary != "" {
		t.Errorf("failover is on: %+v", s)
	}
}

func TestCase12ADeletedRecordPromotesNobody(t *testing.T) {
	r := pair(t, startEtcd)
	l := r.startLoad("/", "q", false)
	r.store.deleteRecord()
	r.sites[first].KillAll()
	r.awaitOutput(second, "(witness-rewound,", "problems")
	r.staysStandby(seconds(8))
	r.restart(first)
	l.awaitConfirm(first, time.Now())
	r.enable()
	r.sites[first].KillAll()
	l.awaitConfirm(second, time.Now())
	l.verify()
}

// Every rig also watches that the two sites never pass the check together.
func TestCase13HAProxyAndConsulFollowTheActiveSite(t *testing.T) {
	r := pair(t, startConsul)
	consul := strings.TrimSuffix(strings.TrimPrefix(r.store.url, "consul+"), "/mq?dc=third")
	stats, _ := ports(t, "127.0.0.1", 1)
	config := "global\nmaxconn 100\ndefaults\ntimeout connect 1s\ntimeout client 9s\ntimeout server 9s\n" +
		"listen stats\nmode http\nbind " + stats + "\nstats uri /\nbackend amqp\noption httpchk GET /health/active\n"
	for p := first; p <= second; p++ {
		n := r.node(p)
		host, port, _ := net.SplitHostPort(n.Admin)
		config += fmt.Sprintf("server site%d %s check addr %s port %s inter 500 rise 1 fall 1\n", p, n.AMQP, host, port)
		call(t, "PUT", consul+"/v1/agent/check/register",
			fmt.Sprintf(`{"Name":"site%d","HTTP":"http://%s/health/active","Interval":"1s"}`, p, n.Admin), "X-Consul-Token", secret)
	}
	serve(t, "haproxy", nil, "-db", "-f", r.file(config))
	awaitOnly := func(p party) {
		check(t, harness.Await(harness.Patience, func(context.Context) error {
			var checks map[string]struct{ Status string }
			err := json.Unmarshal([]byte(call(t, "GET", consul+"/v1/agent/checks", "", "X-Consul-Token", secret)), &checks)
			table := call(t, "GET", "http://"+stats+"/;csv", "")
			for q := first; q <= second && err == nil; q++ {
				name := fmt.Sprint("site", q)
				up := regexp.MustCompile(`(?m)^amqp,` + name + `,.*,UP,`).MatchString(table)
				if up != (p == q) || (checks[name].Status == "passing") != (p == q) {
					err = fmt.Errorf("%s: up at HAProxy %v, %s at Consul", name, up, checks[name].Status)
				}
			}
			return err
		}))
	}
	awaitOnly(first)
	r.net.isolate(first, second, third)
	cut := time.Now()
	awaitOnly(second)
	r.within("both checkers have followed", time.Since(cut), 5)
}

var release = flag.String("release", "", "the binary of 0.2.0 (default: built from the repository)")

func TestCase15APairOfTheLastReleaseUpgradesAndFailsOverWithoutASnapshot(t *testing.T) {
	old := *release
	for _, r := range upgrade.Releases(t) {
		if r.Version == "0.2.0" && old == "" {
			old = r.Binary(t)
		}
	}
	r := newRig(t, startEtcd, old)
	l, standby := r.startLoad("/", "q", false), r.status(second).Cluster
	for p := first; p <= second; p++ {
		for _, n := range r.sites[p].Members() {
			_, err := n.Terminate(t.Context())
			n.SetBinary(harness.Binary(t))
			check(t, errors.Join(err, n.Start(r.witness...), n.WaitReady(t.Context())))
		}
		if p == first {
			r.refuses(first, "feature level 3", "link", "failover", "enable")
		}
	}
	check(t, harness.Await(harness.Patience, func(context.Context) error {
		_, err := r.cli(first, "upgrade", "finish")
		return err
	}))
	r.enable()
	r.net.isolate(first, second, third, clients)
	l.awaitConfirm(second, time.Now())
	if l.verify(); r.status(second).Cluster != standby {
		t.Error("the standby was replaced")
	}
}
