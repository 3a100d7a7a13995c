package migrate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

func withWorker(write, more string) answers {
	return with(answers{"/api/definitions": fmt.Sprintf(`{"vhosts":[{"name":"/"}],"users":[{"name":"worker","password_hash":"","tags":[]}],
		"permissions":[{"user":"worker","vhost":"/","configure":"","write":%q,"read":"^mine$"}],
		"exchanges":[{"name":"shop","vhost":"/","type":"topic"},{"name":"inner","vhost":"/","type":"topic"}],
		"queues":[{"name":"mine","vhost":"/"},{"name":"foreign","vhost":"/"}],
		"bindings":[{"source":"shop","vhost":"/","destination":"inner","destination_type":"exchange"},
			{"source":"inner","vhost":"/","destination":"mine","destination_type":"queue"},
			{"source":"shop","vhost":"/","destination":"foreign","destination_type":"queue"}]%s}`, write, more)})
}

func TestTheRemedyForARefusedRetryOpensOnlyTheUsersOwnQueues(t *testing.T) {
	blockers := check(t, withWorker("^shop$", "")).InTheWay
	if len(blockers) != 1 || !strings.Contains(blockers[0].What, "'worker'") {
		t.Fatalf("the blockers are %v", blockers)
	}
	words := strings.Fields(blockers[0].Remedy)
	write := strings.Trim(words[len(words)-2], "'")
	writes := permits(write)
	if !writes("shop") || !writes(bridge.MovedExchange("mine", "shop")) || writes(bridge.MovedExchange("foreign", "shop")) {
		t.Errorf("the remedy is %s", blockers[0].Remedy)
	}
	for _, sufficient := range []string{write, ".*", "", "^other$"} {
		if blockers := check(t, withWorker(sufficient, "")).InTheWay; len(blockers) > 0 {
			t.Errorf("the permission '%s' has the blockers %v", sufficient, blockers)
		}
	}
}

func TestARetryIsAlsoCheckedBehindAPolicysAlternateExchange(t *testing.T) {
	const policy = `,"policies":[{"vhost":"/","name":"p","pattern":"^amq.direct$","definition":{"alternate-exchange":"inner"}}]`
	if blockers := check(t, withWorker("^amq.direct$", policy)).InTheWay; len(blockers) != 1 {
		t.Errorf("the blockers are %v", blockers)
	}
}

func TestLimitsThatLeaveNoRoomForAMigrationAreNamed(t *testing.T) {
	for limits, want := range map[string]string{
		`{"max-connections":5}`: "raise its max-connections", `{"max-queues":1}`: "raise its max-queues",
		`{"max-connections":6,"max-queues":2}`: "",
	} {
		r := check(t, withWorker("", `,"parameters":[{"component":"vhost-limits","vhost":"/","name":"limits","value":`+limits+`}]`))
		if got := fmt.Sprint(r.InTheWay, r.NotCarried); !strings.Contains(got, want) || (want == "" && got != "[] []") {
			t.Errorf("%s: %s", limits, got)
		}
	}
}

func TestTheMigrationsOwnUserNeedsAllPermissions(t *testing.T) {
	examined, err := Examine(withWorker(".*",
		`,"topic_permissions":[{"user":"worker","vhost":"/","exchange":"shop","write":".*","read":"^ops"}]`).get)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"lacks a permission for 'understudy.moved.", "a topic permission for 'shop'"} {
		if got := fmt.Sprint(examined.Review("/", "worker").Blockers); !strings.Contains(got, want) {
			t.Errorf("the blockers are %s", got)
		}
	}
}

func TestWithoutStatisticsAClientIsNoBlocker(t *testing.T) {
	if r := check(t, with(answers{"/api/connections": `[{"name":"c","user":"app","vhost":"/"}]`})); len(r.InTheWay) > 0 {
		t.Errorf("the blockers are %v", r.InTheWay)
	}
}

func TestAnImportRestoresAVoidArgument(t *testing.T) {
	text, _, err := Importable(defining(`"bindings":[{"source":"h","routing_key":"undefined","arguments":{"k":"undefined"}}]`).get)
	if want := `{"bindings":[{"arguments":{"k":null},"routing_key":"undefined","source":"h"}]}`; err != nil || string(text) != want {
		t.Errorf("%s, %v", text, err)
	}
}
