package management_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestTheAPIGivesTheSameAnswersOverAMQPAndHTTP(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	admin := dial10(t, n, "guest", "guest", "/")
	none := func() *amqp10.Message { return &amqp10.Message{Value: amqp10.Null{}} }
	for _, path := range []string{"/api/groups", "/api/whoami", "/api/vhosts?columns=name", "/api/queues/%2F/missing", "/api/nothing"} {
		eventually(t, "both entrances agree on "+path, func() bool {
			status, body := admin.api("GET", path, none())
			wantStatus, want := request(t, n, "guest:guest", "GET", path, "")
			return status == wantStatus && body == want
		})
	}

	const policy = `{"pattern":"^q","definition":{"max-length":5}}`
	for name, m := range map[string]*amqp10.Message{
		"string": {Value: policy}, "binary": {Value: []byte(policy)}, "data": {Data: [][]byte{[]byte(policy)}},
		"map": {Value: map[string]any{"pattern": "^q", "definition": map[string]any{"max-length": 5}}},
	} {
		if status, body := admin.api("PUT", "/api/policies/%2F/"+name, m); status != http.StatusCreated {
			t.Errorf("a body as %s: %d %s", name, status, body)
		}
		if _, body := request(t, n, "guest:guest", "GET", "/api/policies/%2F/"+name, ""); !strings.Contains(body, `"max-length":5`) {
			t.Errorf("a body as %s has set %s", name, body)
		}
	}
	eventually(t, "the audit log names the user", func() bool {
		var lines []api.AuditLine
		_, body := admin.api("GET", "/api/audit", none())
		return json.Unmarshal([]byte(body), &lines) == nil &&
			slices.ContainsFunc(lines, func(l api.AuditLine) bool { return l.Event == "policy_set" && l.By == "guest" })
	})

	for name, c := range map[string]struct {
		method, path string
		m            *amqp10.Message
		want         int
	}{
		"no method":        {"", "/api/groups", none(), 400},
		"invalid method":   {"G T", "/api/groups", none(), 400},
		"invalid path":     {"GET", "/api/%zz", none(), 400},
		"outside /api/":    {"GET", "/api/../debug/pprof/", none(), 404},
		"two sections":     {"PUT", "/api/policies/%2F/p", &amqp10.Message{Data: [][]byte{[]byte(policy), []byte("x")}}, 400},
		"a UUID in a map":  {"PUT", "/api/policies/%2F/p", &amqp10.Message{Value: map[string]any{"pattern": amqp10.UUID{}}}, 400},
		"a number as name": {"PUT", "/api/policies/%2F/p", &amqp10.Message{Value: map[any]any{1: 2}}, 400},
	} {
		if status, body := admin.api(c.method, c.path, c.m); status != c.want {
			t.Errorf("%s: %d %s, want %d", name, status, body, c.want)
		}
	}

	// A change of the user's tags applies to the next request on an open connection.
	adminCall(t, n, "PUT", "/api/users/app", `{"password":"secret","tags":""}`, 201)
	adminCall(t, n, "PUT", "/api/permissions/%2F/app", `{"configure":".*","write":".*","read":".*"}`, 201)
	app := dial10(t, n, "app", "secret", "/")
	for _, c := range []struct {
		tags string
		want int
	}{{"", 401}, {"management", 403}, {"monitoring", 200}, {"", 401}} {
		adminCall(t, n, "PUT", "/api/users/app", fmt.Sprintf(`{"tags":%q}`, c.tags), 204)
		if status, body := app.api("GET", "/api/groups", none()); status != c.want {
			t.Errorf("with the tags %q: %d %s, want %d", c.tags, status, body, c.want)
		}
	}

	// Requests that are sent together run in order.
	methods := []string{"PUT", "GET", "DELETE", "GET"}
	for _, method := range methods {
		m := none()
		m.Properties = &amqp10.MessageProperties{MessageID: "id", To: new("/api/queues/%2F/q"), Subject: &method}
		if err := admin.requests.Send(admin.ctx, m, nil); err != nil {
			t.Fatal(err)
		}
	}
	for i, want := range []int{201, 200, 204, 404} {
		if status, body := admin.response(); status != want {
			t.Errorf("%s: %d %s, want %d", methods[i], status, body, want)
		}
	}
}
