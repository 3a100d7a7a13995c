package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
)

// allCommands returns a command and all commands below it.
func allCommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		all = append(all, allCommands(sub)...)
	}
	return all
}

// execute runs a command line in this process, and returns all its output followed by its error.
func execute(line string, more ...string) (string, error) {
	var out bytes.Buffer
	cmd := root()
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SetArgs(append(strings.Fields(line), more...))
	err := cmd.Execute()
	if err != nil {
		out.WriteString(err.Error())
	}
	return strings.Join(strings.Fields(out.String()), " "), err
}

func wantSuccess(t *testing.T, line, says string, more ...string) string {
	t.Helper()
	out, err := execute(line, more...)
	if err != nil || !strings.Contains(out, says) {
		t.Errorf("%s: want success and %q, got: %s", line, says, out)
	}
	return out
}

func wantFailure(t *testing.T, line, says string) {
	t.Helper()
	if out, err := execute(line); err == nil || !strings.Contains(out, says) {
		t.Errorf("%s: want a failure and %q, got: %s", line, says, out)
	}
}

func TestTheHelpBeginsWithServeAndHasEveryCommand(t *testing.T) {
	help := wantSuccess(t, "--help", "[flags] Get started: serve ")
	for _, cmd := range root().Commands() {
		if !strings.Contains(help, cmd.Name()+" "+cmd.Short) && cmd.Name() != "version" {
			t.Errorf("helpSections lacks %s", cmd.Name())
		}
	}
}

func TestTheHelpListsTheWaysByHandAfterTheEverydayCommands(t *testing.T) {
	for line, want := range map[string]string{
		"":         `Survive a disaster: .* go-live .* By hand \(.* restore-from and recover-from instead\): restore .* recover `,
		"standby":  `Available Commands: .* switchover .* By hand \(.* sets sites .*\): invite .* unpair `,
		"backup":   `Available Commands: .* verify .* By hand \(.* sets backup-to .*\): delete .* set `,
		"failover": `Available Commands: .* resume .* By hand \(.* sets witness .*\): enable `,
	} {
		if help := wantSuccess(t, line+" --help", ""); !regexp.MustCompile(want).MatchString(help) {
			t.Errorf("the help of %q does not match %s: %s", line, want, help)
		}
	}
}

func TestEveryKindOfObjectHasShowAndDelete(t *testing.T) {
	for _, cmd := range allCommands(root())[1:] {
		has := func(names ...string) bool { return subcommandsNamed(cmd, names...) != nil }
		if has("list", "status", "set") && !has("show") {
			t.Errorf("%s has no show", cmd.CommandPath())
		}
		if has("add", "set", "close", "forget") && !has("delete") && cmd.Name() != "groups" { // Raft groups cannot be deleted
			t.Errorf("%s has no delete", cmd.CommandPath())
		}
		if slices.Contains(strings.Fields(synonyms["delete"]), cmd.Name()) {
			t.Errorf("%s must be named delete", cmd.CommandPath())
		}
	}
}

func TestTheManualAndTheHelpUseNoRemovedName(t *testing.T) {
	removed := regexp.MustCompile(`understudy (link|members|failover (promote|plan|status)|\w+ (clear|remove))([^\w-]|$)`)
	texts := manual.Pages(t)
	for _, cmd := range allCommands(root()) {
		texts[cmd.CommandPath()] = cmd.Long + cmd.Example
	}
	for name, text := range texts {
		if found := removed.FindString(text); found != "" {
			t.Errorf("%s has the removed name %q", name, found)
		}
	}
}

func TestTheHelpShowsOneSpellingOfEachCommand(t *testing.T) {
	paths := map[string]string{} // by description
	for _, cmd := range allCommands(root())[1:] {
		if other, found := paths[cmd.Short]; found {
			t.Errorf("the help shows both %s and %s", other, cmd.CommandPath())
		}
		paths[cmd.Short] = cmd.CommandPath()
		if strings.Contains(cmd.UsageString(), "Aliases:") {
			t.Errorf("the help of %s shows its aliases %v", cmd.CommandPath(), cmd.Aliases)
		}
	}
}

func TestAWrongGuessLeadsToTheCommand(t *testing.T) {
	for line, want := range map[string]string{
		"cluster status":        "nodes or status",
		"cluster status --json": "nodes or status",
		"switchover":            "standby",
		"failback":              "standby",
		"node list":             "nodes",
		"queues rm q":           "delete",
		"policies create":       "set",
		"users describe bob":    "show",
		"stnadby":               "standby",
	} {
		wantFailure(t, line, "did you mean "+want+"?")
	}
}

func TestRemovedNamesAreUnknown(t *testing.T) {
	for _, line := range []string{
		"link status", "link drill", "members list", "failover status", "failover plan", "failover promote", "nodes remove 2",
		"auth clear", "parameters clear shovel s", "permissions clear u", "permissions topic clear u",
		"migrate start --allow-auto-delete", "serve --prometheus :15692",
	} {
		wantFailure(t, line, "unknown ")
	}
}

func TestANodeOfThePreviousReleaseCanStartTheCopyOfADrill(t *testing.T) {
	for _, args := range [][]string{drillChild, previousDrillChild} {
		if _, text, _ := run(t, args...); !strings.Contains(text, "standard input has no plan") {
			t.Errorf("%v without input: %s", args, text)
		}
	}
}

func TestShortTablesHaveUnitsAndFullOnesExactNumbers(t *testing.T) {
	answers := map[string]any{
		"/api/status": api.Status{Verdict: api.VerdictOK, Replication: []api.Replication{{Role: api.RolePrimary, Name: "paris"}}},
		"/api/link": api.Link{
			Role: api.RoleStandby, Source: "long-id", Groups: []api.LinkGroup{{State: "following", LagSeconds: 2}},
			Holds: []api.LinkHold{{Held: 3 << 30, Left: -1}},
		},
		"/api/groups":          []api.Group{{Leader: 1}, {Group: 1}, {Group: 2, Leader: 1, Error: "damaged"}},
		"/api/cluster/members": []api.Member{{Role: "voter", Running: true, State: "running"}},
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(answers[r.URL.Path])
	}))
	defer node.Close()
	t.Setenv("UNDERSTUDY_ADMIN_URL", node.URL)
	for _, says := range []string{"primary: paris", "replicating 2.0 s unknown", "3.0 GiB unknown"} {
		wantSuccess(t, "standby status", says)
	}
	wantSuccess(t, "standby status --verbose", "3221225472 -1")
	wantSuccess(t, "nodes list", "voter running")
	wantSuccess(t, "nodes list -v", "voter true running")
	wantSuccess(t, "status -v", "TERM APPLIED FINGERPRINT")
	wantSuccess(t, "status", "GROUP PROBLEM 1 this node knows no leader 2 damaged")
}

func TestShowPrintsAnObjectOrSaysThatItIsMissing(t *testing.T) {
	s := serveNode(t)
	t.Setenv("UNDERSTUDY_ADMIN_URL", s.admin)
	t.Setenv("UNDERSTUDY_AMQP_URL", s.amqp)
	for _, line := range []string{
		"queues add q", "bindings add amq.topic q key", `policies set p ^q {"max-length":3}`, "permissions topic set guest amq.topic w r",
		`shovels set s {"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}`,
	} {
		wantSuccess(t, line, "")
	}
	wantSuccess(t, "get q", `queue "q" has no message`)
	wantFailure(t, "publish typo x", `no queue "typo"`)
	wantFailure(t, "publish q x --exchange typo", "not confirmed: 404 NOT_FOUND - no exchange")
	conn, err := amqp.Dial(s.amqp)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		_, err = ch.Consume("q", "tag", false, false, false, false, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ line, name, says string }{
		{"users show", "guest", "administrator"},
		{"vhosts show", "/", "name /"},
		{"exchanges show", "amq.topic", "type topic"},
		{"bindings show amq.topic", "q", "routing_key key"},
		{"policies show", "p", "definition.max-length 3"},
		{"permissions show", "guest", "read .*"},
		{"permissions topic show", "guest", "write w"},
		{"parameters show shovel", "s", "value.src-queue a"},
		{"shovels show", "s", "name s"},
		{"consumers show", "tag", "queue.name q"},
		{"connections show", fmt.Sprint(conn.LocalAddr(), " -> ", conn.RemoteAddr()), "user guest"},
		{"nodes show", "1", "role voter"},
		{"groups show", "1", "leader 1"},
	} {
		if out := wantSuccess(t, c.line, c.says, c.name); strings.Contains(out, "password_hash ") {
			t.Errorf("%s prints a password hash", c.line)
		}
		if out := wantSuccess(t, c.line+" --json", "{", c.name); !json.Valid([]byte(out)) {
			t.Errorf("%s --json prints %s", c.line, out)
		}
		wantFailure(t, c.line+" 77", "77")
		if out, err := execute(c.line, ""); err == nil {
			t.Errorf("%s with an empty name prints %s", c.line, out)
		}
	}
}
