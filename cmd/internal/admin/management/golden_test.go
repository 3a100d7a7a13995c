package management

import (
	"maps"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/golden"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
)

// What nodes ask each other, and what they answer.
func TestQuestionsBetweenNodesLookAsTheirFormatSays(t *testing.T) {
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
		"logins":             new([]login),
		"encryption":         new(api.NodeEncryption),
		"encryption-rewrite": new(api.NodeEncryption),
		"forget":             new(bool),
		"renew-login":        new(lease),
		"health":             new(health.Report),
		"node":               new(api.Node),
		"problems":           new([]api.Problem),
		"restart-bridge":     new(bool),
		"shovels":            new([]api.Shovel),
		"users":              new(map[string]int),
	}
	now := "question " + golden.Fields(new(question))
	for _, want := range slices.Sorted(maps.Keys(wants)) {
		if answers[want] == nil {
			t.Fatalf("no sample of the answer to %q", want)
		}
		now += "answer to " + want + " " + golden.Fields(answers[want])
	}
	golden.Check(t, "testdata/questions.golden", now)
}
