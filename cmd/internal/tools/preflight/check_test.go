package preflight

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
	"github.com/understudy-mq/understudy/internal/feature"
)

func TestTheRowsAreThoseInTheManual(t *testing.T) {
	path, err := manual.FromRoot("docs/upgrade.md")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`).ReplaceAllString(string(page), "$1")
	_, text, found := strings.Cut(text, "\n## Before you upgrade from "+feature.FloorRelease+"\n")
	if !found {
		t.Fatalf("the manual has no table for %s", feature.FloorRelease)
	}
	text, _, _ = strings.Cut(text, "\n#")
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		if strings.HasPrefix(line, "| ") && !strings.HasPrefix(line, "| If you have |") {
			lines = append(lines, strings.ReplaceAll(strings.Trim(line, "| "), " | ", "\t"))
		}
	}
	manual.Check(t, "cmd/internal/tools/preflight/rows.txt", "rows", strings.Join(lines, "\n"))
	if !t.Failed() && slices.ContainsFunc(lines, func(line string) bool { return strings.Count(line, "\t") != 2 }) {
		t.Error("each row needs three cells")
	}
}

func TestEveryRowHasARuleOfItsOwn(t *testing.T) {
	used := map[string]bool{}
	for _, row := range rows() {
		found := rulesOf(row)
		if len(found) != 1 || used[found[0].id] {
			t.Errorf("rules.go needs exactly one rule, with an id of its own, for the row %q", row.Have)
			continue
		}
		used[found[0].id] = true
	}
	if len(used) != len(rules) {
		t.Errorf("of %d rules, only these have a row: %v", len(rules), used)
	}
}

// responses is a Source. It has the JSON texts of routes.
type responses map[string]string

func (r responses) Fetch(path string, v any) error {
	text, ok := r[path]
	if !ok {
		return fmt.Errorf("%s does not exist", path)
	}
	return json.Unmarshal([]byte(text), v)
}

// at returns a cluster with a feature level, whose node supports the level reads.
func at(level, reads int) responses {
	return responses{
		"/api/overview": `{"product_name":"Understudy","product_version":"v"}`,
		"/api/link":     fmt.Sprintf(`{"level":{"now":%d,"reads":%d}}`, level, reads),

		"/api/cluster/settings": `[{"node":"a"}]`,
	}
}

func TestTheLevelsDecideWhichRowApplies(t *testing.T) {
	for _, c := range []struct {
		level, reads int
		want         []string
	}{
		{7, 7, nil},
		{7, 8, nil},
		{6, 7, []string{"unfinalized"}},
		{6, 6, []string{"older-release"}},
		{1, 1, []string{"older-release"}},
	} {
		report, err := Check(at(c.level, c.reads))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, row := range report.With(Applies) {
			got = append(got, row.ID)
		}
		if !slices.Equal(got, c.want) || report.Version != "v" || report.Level != uint64(c.level) || len(report.With(Undecided)) == 0 {
			t.Errorf("%+v: %+v", c, report)
		}
	}
}

func TestAFailedRequestOrAnotherProductIsAnError(t *testing.T) {
	for route := range at(7, 7) {
		from := at(7, 7)
		delete(from, route)
		if _, err := Check(from); err == nil {
			t.Errorf("no error without the route %s", route)
		}
	}
	_, err := Check(responses{"/api/overview": `{"product_name":"RabbitMQ"}`})
	if !strings.Contains(fmt.Sprint(err), "migrate check") {
		t.Errorf("RabbitMQ: %v", err)
	}
}

func TestTheNodesSettingsDecideTheRowsAboutDefaults(t *testing.T) {
	for settings, want := range map[string]string{
		"peer=127.0.0.1:7400": "",
		"peer=:7400":          "open-peer-port",
		"peer=n1:7400 peer-secret-optional=false":    "open-peer-port",
		"peer=n1:7400 peer-secret-optional=true":     "",
		"peer=n1:7400 peer-secret=***":               "",
		"peer=n1:7400 peer-tls-cert=f":               "",
		"amqps=:5671":                                "plain-amqp",
		"amqps=:5671 amqp=":                          "",
		"amqps=:5671 rabbitmq-config=true":           "",
		"auth-http-user-path=u":                      "auth-http-method",
		"auth-http-user-path=u auth-http-method=get": "",
	} {
		list := []string{`{"name":"amqp","value":":5672","origin":"default"}`}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			list = append(list, fmt.Sprintf(`{"name":%q,"value":%q,"origin":"a file"}`, name, value))
		}
		from := at(7, 7)
		from["/api/cluster/settings"] = `[{"node":"a","settings":[` + strings.Join(list, ",") + `]},{"node":"b","error":"silent"}]`
		report, err := Check(from)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, row := range report.With(Applies) {
			got += row.ID
		}
		if got != want || slices.ContainsFunc(report.With(Clear), func(row Row) bool { return row.ID == "plain-amqp" }) {
			t.Errorf("%s: %q applies, want %q, and no row is clear while a node is silent", settings, got, want)
		}
	}
}
