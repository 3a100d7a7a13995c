package tidy

import (
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
)

// An operator searches for standard messaging terms in the manual. Each must lead to a section that
// is about the term, because its heading or a bold definition has it, and that gives the answer.
func TestASearchOfTheManualFindsTheAnswer(t *testing.T) {
	pages := manual.Pages(t)
	for _, c := range []struct{ term, page, answer string }{
		{"failover", "standby", "understudy standby promote"},
		{"failback", "standby", "understudy standby rejoin"},
		{"RPO", "standby", "recovery point objective"},
		{"RTO", "standby", "recovery time objective"},
		{"split brain", "standby", "makes the former one refuse clients"},
		{"disaster recovery", "standby", "second site"},
		{"network partition", "concepts", "the side with the quorum"},
		{"quorum", "concepts", "a majority of its voters"},
		{"high availability", "concepts", "Three nodes tolerate one failure"},
		{"load balancer", "production", "/health/"},
		{"heartbeat", "production", "60 seconds"},
		{"sizing", "production", "Memory"},
		{"firewall", "production", "7400"},
		{"mTLS", "production", "tls-ca"},
		{"alert", "monitoring", "understudy_"},
		{"point-in-time", "backup", "backup set"},
		{"troubleshooting", "troubleshooting", "understudy problems"},
		{"exactly once", "guarantees", "deduplication id"},
		{"rabbitmqctl", "rabbitmq", "understudy ctl"},
	} {
		if !answers(pages["docs/"+c.page+".md"], c.term, c.answer) {
			t.Errorf("docs/%s.md has no section about %q that says %q", c.page, c.term, c.answer)
		}
	}
}

// answers reports whether a section of a page is about a term and contains the answer.
func answers(page, term, answer string) bool {
	about := regexp.MustCompile(`(?i)^[^\n]*` + term + `|\*\*` + term + `\*\*`)
	for section := range strings.SplitSeq(page, "\n#") {
		if about.MatchString(section) && strings.Contains(strings.Join(strings.Fields(section), " "), answer) {
			return true
		}
	}
	return false
}

func TestAMentionIsNotAnAnswer(t *testing.T) {
	const page = "# Words\n\nquorum, failover: a majority\n\n## Quorum\n\nSee above.\n"
	if answers(page, "quorum", "a majority") || !answers(page, "quorum", "See above") {
		t.Error("only a section with the term in its heading or in bold answers")
	}
}

func TestTheArchitectureListsEveryPackageOfCmd(t *testing.T) {
	page := manual.Pages(t)["docs/architecture.md"]
	for _, f := range allSources(t) {
		name := areaPrefix.ReplaceAllString(f.dir, "")
		listable := path.Dir(f.dir) == "cmd" || (areaOf(f.dir) != "" && !strings.Contains(name, "/") && name != "bridgetest")
		if listable && path.Base(f.path) == "doc.go" && !strings.Contains(page, "`"+name+"`") {
			t.Errorf("docs/architecture.md does not list %s", f.dir)
		}
	}
}
