package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// statusBound is the time within which the status, health routes and metrics of every node must
// show a change.
const statusBound = 15 * time.Second

// shown is the state that a node must report. The zero value is a healthy node.
type shown struct {
	problem string  // the id of the only problem that the node may report
	says    string  // a text that the problem's description or remedy must contain
	alert   string  // the rule that selects the problem, without the prefix Understudy
	vhost   string  // set if the problem concerns only this vhost
	down    []*Node // the members that are not running, and serve no clients
	anyDown bool    // down cannot be predicted
	noUsers bool    // the node knows no user, so it names the problem in its refusals
}

// shownBy returns the state that a running node must report.
type shownBy func(*Node) shown

func allWell(*Node) shown { return shown{} }

// bySite expects one health status of the primary's nodes, and another of the standby's.
func (p linkedSites) bySite(primary, standby shown) shownBy {
	return func(n *Node) shown {
		if n.Site == p.standby {
			return standby
		}
		return primary
	}
}

// relayed expects the nodes of site s to report the given health status, and those of the other
// site to mention that problem with the given text.
func (p linkedSites) relayed(s *Site, own shown, says string) shownBy {
	if s == p.standby {
		return p.bySite(shown{problem: api.ProblemStandbyUnhealthy, says: says, alert: "OtherSiteUnhealthy"}, own)
	}
	return p.bySite(own, shown{problem: api.ProblemPrimaryUnhealthy, says: says, alert: "OtherSiteUnhealthy"})
}

// except returns the same expected health statuses, but with a different one for one node.
func (expect shownBy) except(odd *Node, state shown) shownBy {
	return func(n *Node) shown {
		if n == odd {
			return state
		}
		return expect(n)
	}
}

func memberName(n *Node) string { return fmt.Sprint("understudy@", n.Config.NodeID) }

// acceptPlainPorts suppresses the warning about ports without TLS, which every simulated site has.
func (s *Site) acceptPlainPorts() {
	s.contact().awaitSubmit(http.MethodPut, "/api/global-parameters/accepted-warnings", `{"value":["port-without-tls"]}`)
}

// startHealthy starts both sites, and waits until no node reports a problem.
func (p linkedSites) startHealthy() linkedSites {
	p.start()
	p.primary.acceptPlainPorts()
	p.awaitShown(allWell)
	return p
}

// showsUntil checks that the nodes report the expected problem and keep reporting it. It then calls
// repair, and checks that all report good health.
func (w *World) showsUntil(expect shownBy, repair func()) {
	w.t.Helper()
	w.awaitShown(expect)
	time.Sleep(noticeTime)
	w.awaitShown(expect)
	repair()
	w.awaitShown(allWell)
}

// awaitShown requires the status, health routes and metrics of all running nodes to show a state
// within statusBound.
func (w *World) awaitShown(expect shownBy) {
	w.t.Helper()
	began := time.Now()
	nodes := slices.DeleteFunc(w.Nodes(), func(n *Node) bool { return !n.Running() })
	onEach := func(check func(i int, n *Node) error) error { // concurrently, because each node may wait for an unresponsive peer
		failures := make([]error, len(nodes))
		var checking sync.WaitGroup
		for i, n := range nodes {
			checking.Go(func() { failures[i] = check(i, n) })
		}
		checking.Wait()
		return errors.Join(failures...)
	}
	state := cmp.Or(expect(nodes[0]).problem, "no problem")
	w.Await("every surface shows "+state, func() error {
		time.Sleep(pollInterval) // a status is costly
		seen := make([]api.Status, len(nodes))
		if err := onEach(func(i int, n *Node) error { return expect(n).inStatus(n, &seen[i]) }); err != nil {
			return err
		}
		return onEach(func(i int, n *Node) error { return expect(n).inRoutes(n, &seen[i]) })
	})
	w.wantWithin("showing "+state, time.Since(began), statusBound)
	w.Must("find the alert rules", onEach(func(_ int, n *Node) error { return expect(n).inAlertRule() }))
}

// inStatus reads a node's status into s, and compares it with the expected health.
func (want shown) inStatus(n *Node, s *api.Status) error {
	if want.noUsers {
		return n.shows("/api/status", false, want.problem, want.says)
	}
	if err := n.world.Operator.Get(n, "/api/status", s); err != nil {
		return err
	}
	right := s.Verdict == api.VerdictOK && len(s.Problems) == 0
	if want.problem != "" {
		right = len(s.Problems) == 1 && s.Problems[0].ID == want.problem && s.Verdict == s.Problems[0].Severity &&
			s.Problems[0].Remedy != "" && strings.Contains(fmt.Sprint(s.Problems[0]), want.says)
	}
	if !want.anyDown {
		for _, m := range s.Nodes {
			down := slices.ContainsFunc(want.down, func(d *Node) bool { return d.Config.NodeID == m.ID })
			right = right && down == (m.State != api.NodeRunning)
		}
		right = right && s.Active == (s.Role == api.RolePrimary && !slices.Contains(want.down, n))
	}
	if !right {
		return fmt.Errorf("%s should show %q with %q and %v down, and shows %+v", n.Name, want.problem, want.says, Names(want.down), *s)
	}
	return nil
}

// inRoutes checks that a node's health routes and metrics agree with its /api/status.
func (want shown) inRoutes(n *Node, s *api.Status) error {
	id := want.problem
	ofCluster := id
	if want.vhost != "" {
		ofCluster = ""
	}
	failures := []error{n.shows("/health/cluster", ofCluster == "", ofCluster)}
	if want.noUsers {
		return errors.Join(failures[0], n.shows("/health/active", false, want.says), n.shows("/metrics", true, id, `verdict="critical"} 1`))
	}
	series := []string{fmt.Sprintf(`verdict=%q} 1`, s.Verdict)}
	if want.vhost != "" {
		series = []string{`verdict="ok"} 1`, `concerns="vhost"`, fmt.Sprintf(`problem=%q`, id)}
		failures = append(failures, n.shows("/metrics/vhosts", true, fmt.Sprintf(`{vhost=%q,problem=%q`, want.vhost, id)))
	} else if id != "" {
		series = append(series, `verdict="ok"} 0`, fmt.Sprintf(`problem=%q`, id))
	}
	failures = append(failures, n.shows("/metrics", true, series...), n.shows("/api/problems", true, id))
	for _, path := range []string{
		"/health/active", "/api/health/checks/is-in-service", "/api/health/checks/ready-to-serve-clients", "/api/aliveness-test/%2F",
	} {
		failures = append(failures, n.shows(path, s.Active))
	}
	var members []api.Member
	failures = append(failures, n.world.Operator.Get(n, "/api/cluster/members", &members))
	for i, m := range s.Nodes {
		running := m.State == api.NodeRunning
		if m.ID == n.Config.NodeID {
			failures = append(failures, n.shows("/health/ready", running),
				n.shows("/api/health/checks/alarms", running && id != api.ProblemReadOnly))
		}
		if i >= len(members) || (m.State == api.NodeUnreachable && members[i].Running) || (running && !members[i].Running) {
			failures = append(failures, fmt.Errorf("%s is %s, but the members at %s are %+v", m.Name, m.State, n.Name, members))
		}
	}
	return errors.Join(failures...)
}

// inAlertRule returns nil if the shipped alert rule selects the problem. The rules' own tests show
// that they fire for such a series.
func (want shown) inAlertRule() error {
	if want.problem == "" {
		return nil
	}
	rules, err := os.ReadFile("../../../../deploy/monitoring/alerts.yaml")
	selector := regexp.MustCompile(`alert: Understudy` + want.alert + `\s+expr: .*problem=~?"([^"]*)"`).FindSubmatch(rules)
	if selector == nil || !slices.Contains(strings.Split(string(selector[1]), "|"), want.problem) {
		return fmt.Errorf("the alert %q does not select %s (error: %v)", want.alert, want.problem, err)
	}
	return nil
}

// withoutSwitchover returns a function that checks that the standby does not offer a switchover,
// and then calls repair.
func (p linkedSites) withoutSwitchover(repair func()) func() {
	return func() {
		for _, n := range p.standby.Running() {
			if plan := mustGet[api.LinkPlan](n, "/api/link/plan"); plan.Planned || len(plan.Missing) == 0 {
				p.Errorf("%s promises a switchover: %+v", n.Name, plan)
			}
		}
		repair()
	}
}
