package migrate

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session/auth"
)

const definedShovel = `"parameters":[{"component":"shovel","vhost":"/","name":"s","value":{"src-queue":"jobs"}}]`

func defining(sections string) answers {
	return with(answers{"/api/definitions": "{" + sections + "}", "/api/queues": `[{"name":"q","vhost":"/"}]`})
}

func TestTheReturnNamesWhatItsExportChanges(t *testing.T) {
	const user = `"users":[{"name":"u","password_hash":"slow","hashing_algorithm":"` + auth.AlgorithmSlow + `"}]`
	for _, c := range []struct{ here, there, blocker, difference, kept, removed string }{
		{here: user, blocker: "set the password", removed: "slow"},
		{here: user, there: `"users":[{"name":"u","password_hash":"old"}]`, difference: "stays in force", kept: `"old"`},
		{there: user, difference: "user that only RabbitMQ has"},
		{here: definedShovel, blocker: "rabbitmq_shovel", removed: "jobs"},
		{here: `"global_parameters":[{"name":"ldap","value":"secret"}]`, blocker: "backend_ldap", removed: "secret"},
		{
			here:  `"queues":[{"name":"q","arguments":{"x-max-length":1}}]`,
			there: `"queues":[{"name":"q"}]`, blocker: "other properties",
		},
		{
			here: `"policies":[{"vhost":"/","name":"a","pattern":"q","priority":1,"definition":{"trace":1}},
				{"vhost":"/","name":"b","pattern":".","definition":{"message-ttl":1}}]`,
			blocker: "would get the policy 'b'", difference: "the key trace", kept: "message-ttl", removed: "trace",
		},
		{
			here: `"exchanges":[{"name":"dice","type":"x-random"}],"queues":[{"name":"q"}],
				"bindings":[{"source":"dice","destination":"q","destination_type":"queue"}]`,
			blocker: "x-random", difference: "binding with an end", removed: "dice",
		},
	} {
		r, err := CheckReturn(defining(c.here).get, defining(c.there).get)
		if err != nil {
			t.Fatal(err)
		}
		says := func(v any, text string) bool { return strings.Contains(fmt.Sprintf("%s", v), text) }
		if !says(r.InTheWay, c.blocker) || (c.blocker == "" && len(r.InTheWay) > 0) || !says(r.Differs, c.difference) {
			t.Errorf("%+v: the blockers are %v, and the differences %v", c, r.InTheWay, r.Differs)
		}
		if text, _ := r.Definitions(); !says(text, c.kept) || (c.removed != "" && says(text, c.removed)) {
			t.Errorf("%+v: the export is %s", c, text)
		}
	}
}

func TestAMigrationImportsNoBridgeAndNoneOfItsOwnObjects(t *testing.T) {
	text, bridges, err := Importable(defining(definedShovel + `,"queues":[{"name":"q"},{"name":"understudy.delayed.1"}],
		"bindings":[{"source":"understudy.moved.1"}],"global_parameters":[{"name":"cluster_name"}]`).get)
	if err != nil || bridges != 1 || string(text) != `{"bindings":[],"global_parameters":[],"parameters":[],"queues":[{"name":"q"}]}` {
		t.Errorf("%s, %d, %v", text, bridges, err)
	}
}

func TestABridgeIsDeletedOnlyAfterItsCopyHasRun(t *testing.T) {
	const running = `[{"name":"s","state":"running"}]`
	for _, c := range []struct{ path, response, changes, failure string }{
		{"/api/shovels/%2F", running, "PUT DELETE ", "<nil>"},
		{"/api/shovels/%2F", `[{"name":"s","state":"retrying","reason":"no route"}]`, "PUT ", "no route"},
		{"/api/shovels/%2F", `[]`, "PUT ", "0 of 1 link"},
		{"/api/shovels/%2F", `Not Found`, "", "rabbitmq_shovel_management"},
		{"/api/overview", `{}`, "", "both brokers"},
		{"/api/definitions", "{" + definedShovel + "}", "DELETE ", "<nil>"},
		{"/api/definitions", "{" + strings.Replace(definedShovel, "jobs", "other", 1) + "}", "", "another definition"},
	} {
		replay.Test(t, func(t *testing.T) {
			changes := ""
			admin := func(a answers) Admin {
				return func(method, path string, _ any) ([]byte, error) {
					if method == http.MethodGet {
						return a.get(path)
					}
					changes += method + " "
					return nil, nil
				}
			}
			to := with(answers{"/api/overview": `{"cluster_name":"new"}`, "/api/shovels/%2F": running})
			to[c.path] = c.response
			_, err := MoveBridge(t.Context(), admin(defining(definedShovel)), admin(to), "/", "s")
			if changes != c.changes || !strings.Contains(fmt.Sprint(err), c.failure) {
				t.Errorf("%+v: %s, %v", c, changes, err)
			}
		})
	}
}

func TestAShovelWithAPrivateQueueIsNotDeleted(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		broker := func(method, path string, _ any) ([]byte, error) {
			if method == http.MethodDelete {
				t.Error("the original is deleted")
			}
			if strings.HasPrefix(path, "/api/shovels") {
				return []byte(`[{"name":"s","state":"running"}]`), nil
			}
			return []byte("{}"), nil
		}
		p := api.Parameter{Vhost: "/", Component: "shovel", Name: "s", Value: []byte(`{"src-exchange":"orders"}`)}
		if err := moveParameter(t.Context(), broker, broker, p); !strings.Contains(fmt.Sprint(err), "once that queue is empty") {
			t.Error(err)
		}
	})
}

func TestDelayedMessagesStayIfRabbitMQWouldLoseThem(t *testing.T) {
	waiting := api.DelayedMessage{HeldMessage: api.HeldMessage{Exchange: "later"}, Encoded: &api.EncodedMessage{}}
	here := func(method, path string, _ any) ([]byte, error) {
		if method != http.MethodGet {
			t.Errorf("%s %s", method, path)
		}
		return json.Marshal(api.DelayedPage{Messages: []api.DelayedMessage{waiting}})
	}
	for want, there := range map[string]string{
		"has no exchange 'later'": "",
		"would apply max-length": `"exchanges":[{"vhost":"/","name":"later","type":"direct"}],
			"parameters":[{"vhost":"/","component":"operator_policy","value":{"pattern":".","definition":{"max-length":1}}}]`,
	} {
		d := DelayedReturn{Here: here, There: defining(there).get, Vhosts: []string{"/"}}
		if _, err := d.Run(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
