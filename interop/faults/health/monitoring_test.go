package health

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func read(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return text
}

func dashboardQueries(t *testing.T) (queries []string) {
	var d struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	must(t, json.Unmarshal(read(t, monitoring+"dashboard.json"), &d))
	for _, p := range d.Panels {
		for _, target := range p.Targets {
			queries = append(queries, target.Expr)
		}
	}
	return queries
}

func ruleQueries(t *testing.T) (queries []string) {
	var file struct {
		Groups []struct{ Rules []struct{ Expr string } }
	}
	must(t, yaml.Unmarshal(read(t, monitoring+"alerts.yaml"), &file))
	for _, r := range file.Groups[0].Rules {
		queries = append(queries, r.Expr)
	}
	return queries
}

func TestTheAlertRulesPassTheirPromtoolTests(t *testing.T) {
	if out, err := exec.Command("promtool", "test", "rules", monitoring+"alerts_test.yaml").CombinedOutput(); err != nil {
		t.Fatalf("promtool (make clients installs it): %v\n%s", err, out)
	}
}

// This test looks names up in tidy's metrics.txt and in the source of package api. Other tests
// check that those match the broker.
func TestEveryMetricLabelAndProblemOfTheRulesAndTheDashboardExists(t *testing.T) {
	metrics := "\n" + string(read(t, "../../../cmd/internal/testing/tidy/testdata/metrics.txt"))
	metrics += string(read(t, "../../../cmd/internal/testing/tidy/testdata/sidecar-metrics.txt"))
	problems := ""
	files, err := filepath.Glob("../../../cmd/internal/api/*.go")
	must(t, err)
	for _, file := range files {
		problems += string(read(t, file))
	}
	selector := regexp.MustCompile(`((?:understudy|rabbitmq)_\w+)(?:\{([^}]*)\})?`)
	matcher := regexp.MustCompile(`(\w+)(?:=|=~|!~)"([^"]*)"`)
	series := regexp.MustCompile(`_(bucket|sum|count)$`) // of a histogram
	ofTargets := []string{"instance", "broker", "site"}
	found := selector.FindAllStringSubmatch(strings.Join(slices.Concat(ruleQueries(t), dashboardQueries(t)), "\n"), -1)
	if len(found) < 30 {
		t.Fatalf("only %d metrics were found", len(found))
	}
	for _, m := range found {
		name := "\n" + m[1] + " "
		if base := "\n" + series.ReplaceAllString(m[1], "") + " "; strings.Contains(metrics, base+"histogram") {
			name = base
		}
		if !strings.Contains(metrics, name) {
			t.Errorf("there is no metric %s", m[1])
		}
		for _, label := range matcher.FindAllStringSubmatch(m[2], -1) {
			if !slices.Contains(ofTargets, label[1]) && !strings.Contains(metrics, name+"label "+label[1]+"\n") {
				t.Errorf("%s has no label %s", m[1], label[1])
			}
			for value := range strings.SplitSeq(label[2], "|") {
				if (label[1] == "problem" || label[1] == "verdict") && !strings.Contains(problems, `= "`+value+`"`) {
					t.Errorf("there is no %s %q", label[1], value)
				}
			}
		}
	}
}
