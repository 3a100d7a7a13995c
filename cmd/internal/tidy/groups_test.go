package tidy

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/types"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/nodetest"
)

// bypassesTheSet matches expressions that assume that a node has a replica of every group.
var bypassesTheSet = regexp.MustCompile(`(?i)\.states\[\w[^]]*\]$|(\braft|\.Node\(\))\.(Group|Statuses)\([^()]*\)$`)

func bypasses(f *ast.File) (found []ast.Expr) {
	for n := range ast.Preorder(f) {
		switch n.(type) {
		case *ast.IndexExpr, *ast.CallExpr:
			if e := n.(ast.Expr); bypassesTheSet.MatchString(types.ExprString(e)) {
				found = append(found, e)
			}
		}
	}
	return found
}

func TestOnlyPackageGroupsLooksUpAGroup(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || !within(f.dir, "cmd/internal") || f.dir == "cmd/internal/groups" {
			continue
		}
		for _, e := range bypasses(f.ast) {
			t.Errorf("%s: %s: use groups.Set", where(e), types.ExprString(e))
		}
	}
	sample, err := parser.ParseFile(fset, "sample.go", `package p
		func f() { n.states[id].View(f); c.o.States[g].Files(); n.raft.Group(0).Status(); s.groups.Node().Statuses(); s.groups.Local(0) }`, 0)
	if err != nil {
		t.Fatal(err)
	}
	if found := bypasses(sample); len(found) != 4 {
		t.Errorf("found %d of the 4 bypasses in the sample", len(found))
	}
}

func TestAGroupWithoutAReplicaIsReportedUnavailable(t *testing.T) {
	n, err := node.Start(t.Context(), node.Options{
		Config: nodetest.Settings(t, 1), Version: "test", Logger: slog.New(slog.DiscardHandler),
		Fatal: func(err error) { t.Errorf("fatal: %v", err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer nodetest.Stop(t, n)
	nodetest.Ready(t, n)
	client := nodetest.Dial(t, n)
	nodetest.Send(t, client, "q", "x")
	hidden := nodetest.VhostOf(t, n, "/").Group
	n.Groups().Hide(hidden)

	get := func(path string, wantStatus int, want string) string {
		t.Helper()
		status, body := nodetest.Ask(t, n, path)
		if status != wantStatus || !strings.Contains(body, want) {
			t.Errorf("GET %s: %d %.300s\nwant %d with %s", path, status, body, wantStatus, want)
		}
		return body
	}
	for _, path := range strings.Fields("queues/%2F queues/%2F/q exchanges/%2F bindings/%2F consumers/%2F policies/%2F") {
		get("/api/"+path, http.StatusServiceUnavailable, "no replica")
	}
	for _, path := range strings.Fields("queues exchanges bindings consumers channels connections policies sessions overview nodes cluster link history") {
		get("/api/"+path, http.StatusOK, "")
	}
	get("/api/vhosts", http.StatusOK, `"stopped"`)
	get("/health/ready", http.StatusServiceUnavailable, fmt.Sprint("group ", hidden))
	get("/metrics", http.StatusOK, fmt.Sprintf(`stopped{group="%d"} 1`, hidden))
	get("/metrics/per-object", http.StatusOK, "")
	get("/metrics/detailed?family=queue_coarse_metrics", http.StatusOK, "")
	var rows []struct {
		Group uint64
		Error string
	}
	if err := json.Unmarshal([]byte(get("/api/groups", http.StatusOK, "")), &rows); err != nil || len(rows) != 3 {
		t.Fatalf("groups: %+v, %v", rows, err)
	}
	for _, g := range rows {
		if strings.Contains(g.Error, "unavailable") != (g.Group == hidden) {
			t.Errorf("group %d has the error %q, and group %d is hidden", g.Group, g.Error, hidden)
		}
	}
	var problems string
	nodetest.Eventually(t, "a problem names the group", func() bool {
		problems = get("/api/problems", http.StatusOK, "")
		return strings.Contains(problems, "no replica")
	})
	if strings.Contains(problems, `"panic"`) {
		t.Errorf("a task panicked: %s", problems)
	}
}
