//go:build interop

package differential

import (
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var definitionFiles = flag.String("definitions", "", "a directory with more files for TestFilesGetRabbitMQsVerdict, such as RabbitMQ's definition_import_SUITE_data")

// bridgePlugins are the plugins whose routes and parameters the comparisons of the HTTP API use.
var bridgePlugins = []string{"rabbitmq_shovel", "rabbitmq_shovel_management", "rabbitmq_federation", "rabbitmq_federation_management"}

// checkEveryRouteWasAsked fails if the comparisons have missed a route of RabbitMQ's that the
// manual lists.
func checkEveryRouteWasAsked(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "<!-- routes of RabbitMQ -->")
	table, _, _ = strings.Cut(table, "<!-- end")
	rows := regexp.MustCompile("(?m)^\\| `/api(\\S+)` \\|([^|]+)").FindAllStringSubmatch(table, -1)
	if len(rows) == 0 {
		t.Error("docs/reference.md has no table of RabbitMQ's routes")
	}
	reached, all := 0, 0
	for _, row := range rows {
		for _, method := range strings.Fields(strings.ReplaceAll(row[2], "`", "")) {
			route := regexp.MustCompile("^" + method + " " + placeholder.ReplaceAllString(row[1], "[^/]+") + "$")
			asked := false
			routesAsked.Range(func(key, _ any) bool {
				asked = route.MatchString(key.(string))
				return !asked
			})
			all++
			if asked {
				reached++
			} else {
				t.Errorf("no dialogue has asked for %s /api%s", method, row[1])
			}
		}
	}
	t.Logf("the dialogues reached %d of the %d routes of RabbitMQ in docs/reference.md", reached, all)
}

// TestFilesGetRabbitMQsVerdict imports files into both brokers, in the order of their names.
func TestFilesGetRabbitMQsVerdict(t *testing.T) {
	admin, _ := startRabbitMQ(t)
	brokers := []target{startNode(t), {admin: admin}}
	var names []string
	for _, dir := range slices.DeleteFunc([]string{"testdata/definitions", *definitionFiles}, func(dir string) bool { return dir == "" }) {
		if err := filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
			if filepath.Ext(name) == ".json" {
				names = append(names, name)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		var verdicts [2]response
		for i, b := range brokers {
			verdicts[i] = importAsNewUser(t, b, string(text))
		}
		ours, theirs := verdicts[0], verdicts[1]
		switch {
		case (ours.StatusCode/100 == 2) == (theirs.StatusCode/100 == 2):
			t.Logf("%s: %d", name, theirs.StatusCode)
		case ours.StatusCode/100 == 2 && matches(`(?s)ha-mode.*not recognised policy settings`, string(theirs.body)):
			t.Logf("%s: declared: Mirroring keys", name)
		default:
			t.Errorf("%s:\nours   %s %s\ntheirs %s %s", name, ours.Status, ours.body, theirs.Status, theirs.body)
		}
	}
}

// importAsNewUser imports a file as a user of its own, because the file may change guest.
func importAsNewUser(t *testing.T, b target, text string) response {
	const importer = "importer"
	v := &visit{dialogue: &dialogue{target: b, ctx: t.Context()}, user: "guest"}
	// From the second file on the user exists, and guest may be gone.
	_, _ = v.send("PUT /users/"+importer, jsonObject{"password": importer, "tags": "administrator"})
	v.user = importer
	r, err := v.send("POST /definitions", text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
