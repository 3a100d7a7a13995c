package admin

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
)

// referenceRoutes are those of the HTTP API's reference page of RabbitMQ 4.3.
func referenceRoutes(t *testing.T) (all []route) {
	t.Helper()
	text, err := os.ReadFile("testdata/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		method, path, _ := strings.Cut(strings.TrimSpace(line), " ")
		all = append(all, route{method: method, path: path})
	}
	return all
}

// unsupported gives the reason for each route of RabbitMQ's that is missing, by a prefix of its
// path.
var unsupported = map[string]string{
	"/api/queues/{vhost}/{name}/actions":             "it synchronises mirrors, and every queue is always replicated",
	"/api/vhosts/{name}/start/":                      "a vhost starts on every node automatically",
	"/api/users/{user}/queues":                       "queues do not record who declared them",
	"/api/health/checks/below-node-connection-limit": "compare `sockets_used` with `sockets_total` in `/api/nodes`",
	"/api/auth/attempts/":                            "attempts are counted since the node started; the audit log has each address",
	"/api/stream/":                                   "the stream protocol is not supported",
}

func TestEachRouteOfRabbitMQIsThereOrInTheManual(t *testing.T) {
	h := (&fake{}).handler()
	ours := slices.Concat(h.apiRoutes(), h.accountRoutes())
	var rows [][]string
	for _, theirs := range referenceRoutes(t) {
		segments, _ := segmentsOf(variable.ReplaceAllString(theirs.path, "x"))
		if slices.ContainsFunc(ours, func(r route) bool {
			_, ok := match(r.path, segments)
			return ok && r.method == theirs.method
		}) {
			continue
		}
		row := []string{"`" + theirs.method + " " + theirs.path + "`"}
		for prefix, reason := range unsupported {
			if strings.HasPrefix(theirs.path, prefix) {
				row = append(row, reason)
			}
		}
		if len(row) != 2 {
			t.Errorf("%s is not served, and needs one reason in unsupported", row[0])
		}
		rows = append(rows, row)
	}
	manual.Check(t, manual.Reference, "unsupported routes", manual.Table([]string{"Route", "Reason"}, rows))
}
