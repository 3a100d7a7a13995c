package health

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// status is /api/status, which the web UI renders.
type status struct {
	Verdict, Role string
	Active        bool
	Nodes         []struct{ Name, State string }
	Replication   []struct{ Name string }
	Problems      []problem
	Unknown       []string
}

type problem struct{ ID, Severity, What, Why, Remedy string }

// want is the health that one node must report. The zero value is a healthy node.
type want struct {
	problem string // the only problem that the node may report
	says    string // must occur in the problem's text or remedy
	// down are the members that must not be shown as running. A node that is among them serves
	// no clients.
	down    []*harness.Node
	noUsers bool // the node knows no user, so it has to name the problem in its refusals
}

// expectation returns the health that a live node must report.
type expectation func(n *harness.Node, ofStandby bool) want

func green(*harness.Node, bool) want { return want{} }

// sides expects one health status of the primary's nodes, and another of the standby's.
func sides(primary, standby want) expectation {
	return func(_ *harness.Node, ofStandby bool) want {
		if ofStandby {
			return standby
		}
		return primary
	}
}

// check compares the health that each live node reports with the expected one: first over HTTP,
// which is cheap, and then with the command line.
func (r *rig) check(ctx context.Context, t *testing.T, expect expectation) error {
	nodes := slices.Concat(live(r.primary), live(r.standby))
	seen := make([]status, len(nodes))
	each := func(look func(i int, n *harness.Node, w want) error) error {
		errs := make([]error, len(nodes))
		var all sync.WaitGroup
		for i, n := range nodes {
			ofStandby := !slices.Contains(r.primary.Running(), n)
			all.Go(func() {
				w, look := expect(n, ofStandby), look
				if w.noUsers {
					look = func(int, *harness.Node, want) error { return checkRefusals(ctx, t, n, w) }
				}
				if err := look(i, n, w); err != nil {
					errs[i] = fmt.Errorf("node %d (of the standby: %v): %w", n.ID, ofStandby, err)
				}
			})
		}
		all.Wait()
		return errors.Join(errs...)
	}
	if err := each(func(i int, n *harness.Node, w want) error { return checkStatus(ctx, n, w, &seen[i]) }); err != nil {
		return err
	}
	if err := each(func(i int, n *harness.Node, _ want) error { return checkRoutes(ctx, n, &seen[i]) }); err != nil {
		return err
	}
	return each(func(i int, n *harness.Node, _ want) error { return checkCommands(ctx, t, n, &seen[i]) })
}

func checkStatus(ctx context.Context, n *harness.Node, w want, s *status) error {
	if err := n.Get(ctx, "/api/status", s); err != nil {
		return err
	}
	right := s.Verdict == "ok" && len(s.Problems) == 0
	if w.problem != "" {
		right = len(s.Problems) == 1 && s.Problems[0].ID == w.problem && s.Verdict == s.Problems[0].Severity &&
			s.Problems[0].Remedy != "" && strings.Contains(fmt.Sprint(s.Problems[0]), w.says)
	}
	for _, m := range s.Nodes {
		down := slices.ContainsFunc(w.down, func(d *harness.Node) bool { return name(d) == m.Name })
		right = right && down == (m.State != "running")
	}
	if !right || s.Active != (s.Role == "primary" && !slices.Contains(w.down, n)) {
		return fmt.Errorf("want %q with %q and %d nodes down; /api/status is %+v", w.problem, w.says, len(w.down), *s)
	}
	return nil
}

func checkRefusals(ctx context.Context, t *testing.T, n *harness.Node, w want) error {
	err := errors.Join(
		route(ctx, n, "/api/status", false, w.problem, w.says), route(ctx, n, "/health/active", false, w.says),
		route(ctx, n, "/health/cluster", false, w.problem), route(ctx, n, "/metrics", true, w.problem, `verdict="critical"} 1`))
	for _, command := range []string{"status", "standby status", "standby plan", "problems --check"} {
		if err != nil {
			break
		}
		if out, code := understudy(ctx, t, append(strings.Fields(command), "--admin-url", "http://"+n.Admin)...); code == 0 ||
			!strings.Contains(out, w.says) {
			err = fmt.Errorf("understudy %s: exit code %d: %s", command, code, out)
		}
	}
	return err
}

// checkRoutes checks that a node's health routes and metrics agree with its /api/status.
func checkRoutes(ctx context.Context, n *harness.Node, s *status) error {
	id := ""
	texts := []string{fmt.Sprintf(`verdict=%q} 1`, s.Verdict)}
	if len(s.Problems) > 0 {
		id = s.Problems[0].ID
		texts = append(texts, `verdict="ok"} 0`, fmt.Sprintf(`problem=%q`, id))
	}
	errs := []error{
		route(ctx, n, "/metrics", true, texts...), route(ctx, n, "/api/problems", true, id), route(ctx, n, "/health/cluster", id == "", id),
	}
	for _, path := range []string{
		"/health/active", "/api/health/checks/is-in-service", "/api/health/checks/ready-to-serve-clients", "/api/aliveness-test/%2F",
	} {
		errs = append(errs, route(ctx, n, path, s.Active))
	}
	var members []struct {
		ID      int
		Running bool
	}
	errs = append(errs, n.Get(ctx, "/api/cluster/members", &members))
	for i, m := range s.Nodes {
		if m.Name == name(n) {
			errs = append(errs, route(ctx, n, "/health/ready", m.State == "running"))
			errs = append(errs, route(ctx, n, "/api/health/checks/alarms", m.State == "running"))
		}
		if i >= len(members) || (m.State == "unreachable" && members[i].Running) || (m.State == "running" && !members[i].Running) {
			errs = append(errs, fmt.Errorf("%s is %s, but the members are %+v", m.Name, m.State, members))
		}
	}
	return errors.Join(errs...)
}

func route(ctx context.Context, n *harness.Node, path string, ok bool, texts ...string) error {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://guest:guest@"+n.Admin+path, nil)
	if err != nil {
		return err
	}
	q.Close = true
	answer, err := http.DefaultClient.Do(q)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	code := map[bool]int{true: http.StatusOK, false: http.StatusServiceUnavailable}[ok]
	if err != nil || answer.StatusCode != code || !containsAll(string(body), texts) {
		return fmt.Errorf("%s: want %d with %q, got %s %.300s, %v", path, code, texts, answer.Status, body, err)
	}
	return nil
}

func containsAll(text string, parts []string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

// checkCommands compares the output of the command line with a status.
func checkCommands(ctx context.Context, t *testing.T, n *harness.Node, s *status) error {
	const well = "all is well"
	texts := []string{well}
	if len(s.Problems) > 0 {
		texts = []string{"(" + s.Problems[0].ID + ",", s.Problems[0].Remedy}
	}
	for command, exit := range map[string]int{
		"status": 0, "standby status": 0, "standby plan": 0,
		"problems --check": map[string]int{"ok": 0, "warning": 1, "critical": 2}[s.Verdict],
	} {
		out, code := understudy(ctx, t, append(strings.Fields(command), "--admin-url", "http://"+n.Admin)...)
		if code != exit || !containsAll(out, texts) || (len(s.Problems) > 0 && strings.Contains(out, well)) {
			return fmt.Errorf("understudy %s: want exit code %d and %q, got %d:\n%s", command, exit, texts, code, out)
		}
	}
	return nil
}

// planned reports whether standby plan promises a switchover, and why not.
func planned(t *testing.T, n *harness.Node) (bool, string) {
	var p struct {
		Planned bool
		Missing []string
	}
	out, _ := understudy(t.Context(), t, "standby", "plan", "--json", "--admin-url", "http://"+n.Admin)
	if err := json.Unmarshal([]byte(out), &p); err != nil {
		t.Fatalf("standby plan: %v: %s", err, out)
	}
	return p.Planned, strings.Join(p.Missing, " ")
}
