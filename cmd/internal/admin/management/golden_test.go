package management

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/admin/weblogin"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/occupancy"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// releasedRequest is the type into which earlier releases decode all of this package's requests.
// It stays in the golden file, because released golden files may only grow.
type releasedRequest struct {
	Want      string                 `json:"want"`
	Name      string                 `json:"name"`
	Vhost     string                 `json:"vhost"`
	Component string                 `json:"component"`
	Reason    string                 `json:"reason"`
	Principal string                 `json:"principal"`
	Sessions  []occupancy.SessionRef `json:"sessions"`
	Logins    []weblogin.Login       `json:"logins"`
	From      int64                  `json:"from"`
	Step      time.Duration          `json:"step"`
	Audit     *api.AuditAsk          `json:"audit"`
}

// Nodes of different releases call each other. A test in package node pins the requests.
func TestResponsesBetweenNodesKeepTheirFields(t *testing.T) {
	answers := map[string]any{
		"attached":           new([]bool),
		"attempts":           new([]api.LoginAttempts),
		"audit":              new([]api.AuditLine),
		"close":              new(bool),
		"close-user":         new(bool),
		"connections":        new([]api.Connection),
		"federation-links":   new([]api.FederationLink),
		"history":            new([][]float64),
		"lacking":            new([]streamGap),
		"logins":             new([]weblogin.Login),
		"encryption":         new(api.NodeEncryption),
		"encryption-rewrite": new(api.NodeEncryption),
		"forget":             new(bool),
		"renew-login":        new(weblogin.Lease),
		"health":             new(health.Report),
		"node":               new(api.Node),
		"problems":           new([]api.Problem),
		"restart-bridge":     new(bool),
		"shovels":            new([]api.Shovel),
		"users":              new(map[string]int),
	}
	now := "question " + golden.Fields(new(releasedRequest))
	for _, want := range slices.Sorted(maps.Keys(answers)) {
		now += "answer to " + want + " " + golden.Fields(answers[want])
	}
	golden.Check(t, "testdata/questions.golden", now)
}
