package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/admin"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// auditedChanges are API requests that need a valid body, or an existing object, to reach the audit
// log.
var auditedChanges = [][3]string{
	{"PUT", "/api/users/made", `{"password_hash":"","tags":"","limits":{"max-channels":9}}`},
	{"PUT", "/api/permissions/VHOST/made", `{"configure":"","write":"","read":""}`},
	{"DELETE", "/api/permissions/VHOST/made"},
	{"POST", "/api/users/bulk-delete", `{"users":["made"]}`},
	{"POST", "/api/definitions", `{"users":[{"name":"imported","password_hash":"","tags":""}],"vhosts":[{"name":"imported"}]}`},
	{"DELETE", "/api/vhosts/imported"},
	{"PUT", "/api/vhosts/VHOST", `{"tracing":true}`},
	{"PUT", "/api/global-parameters/it", `{"value":1}`},
	{"PUT", "/api/cluster/balance", `{"on":false}`},
	{"PUT", "/api/node/alarm-limits", `{"disk_free_min":{"bytes":1}}`},
	{"POST", "/api/auth/explain", `{"username":"nobody","password":"wrong"}`},
}

// auditedEvents must all be in the audit log after the test has called every route, to prove that
// its requests had an effect.
var auditedEvents = strings.Fields(`user_put user_limit user_deleted permission_set permission_cleared topic_permission_set
	topic_permission_cleared vhost_put vhost_protected vhost_tracing vhost_limit vhost_deleted definitions_imported policy_set policy_deleted
	operator_policy_set operator_policy_deleted parameter_set parameter_cleared queue_paused queue_resumed session_closed alarm_limits_set
	backup_deleted backup_downloaded
	login_explained encryption_rewrite invitation promotion switchover switchover_cancelled reader_forgotten failover_disable`)

// administratorToken configures OAuth 2, and returns an administrator's token.
func administratorToken(t *testing.T, n *Node, subject string) string {
	const key = "a key of the tests, with more than 32 bytes"
	nodetest.Call(t, n, "PUT", "/api/global-parameters/oauth2",
		`{"value":{"resource_server_id":"r","scope_prefix":"","signing_keys":{"default":{"kty":"MAC","value":"`+key+`"}}}}`, 201)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(key)}, nil)
	succeed(t, err)
	signed, err := signer.Sign(fmt.Appendf(nil,
		`{"aud":"r","sub":%q,"exp":%d,"scope":"tag:administrator configure:*/* write:*/* read:*/*"}`,
		subject, time.Now().Add(time.Hour).Unix()))
	succeed(t, err)
	token, err := signed.CompactSerialize()
	succeed(t, err)
	return token
}

// walkRoutes sends the test's prepared API changes, and then one request to every route of the API.
func walkRoutes(t *testing.T, n *Node, send func(method, path, body string) string) {
	for _, x := range slices.Concat(changes, auditedChanges) {
		send(x[0], strings.ReplaceAll(x[1], "VHOST", "v"), strings.ReplaceAll(x[2], "VHOST", "v"))
		if x[1] == "/api/permissions/VHOST/guest" { // a session for the caller to close
			config := amqp.Config{Vhost: "v", Properties: amqp.Table{"x-session-id": "gone"}}
			c, err := amqp.DialConfig("amqp://guest:guest@"+address(n, protocolAMQP), config)
			succeed(t, err)
			t.Cleanup(func() { _ = c.Close() })
		}
	}
	for _, method := range []string{"GET", "PUT", "POST", "DELETE"} {
		for _, route := range recordedRoutes(t, method) {
			send(method, requestsOf(route, "v")[0], "{}")
		}
	}
}

func TestNoRouteCreditsALocalAdministratorWithANamesakesRequest(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"guest", api.LocalCaller} {
		t.Run(name, func(t *testing.T) {
			n := start(t, settings(t, 1))
			ready(t, n)
			handler, authorization := admin.Local(&n.adminHandler), ""
			if name == "guest" {
				authorization = "Bearer " + administratorToken(t, n, name)
			}
			send := func(method, path, body string) string {
				r := httptest.NewRequest(method, "http://localhost"+path, strings.NewReader(body))
				w := httptest.NewRecorder()
				if authorization != "" {
					r.Header.Set("Authorization", authorization)
				}
				handler.ServeHTTP(w, r)
				if w.Code == http.StatusUnauthorized && path != "/api/login" {
					t.Errorf("%s %s: %s", method, path, w.Body)
				}
				return w.Body.String()
			}
			auditLines := func() (lines []api.AuditLine) {
				succeed(t, json.Unmarshal([]byte(send("GET", "/api/audit?count=1000", "")), &lines))
				return lines
			}
			var self api.Account
			succeed(t, json.Unmarshal([]byte(send("GET", "/api/whoami", "")), &self))
			if self.Name != name || (!strings.HasPrefix(self.Principal, "oauth2:") && self.Principal != audit.Socket) {
				t.Fatalf("the caller is %+v", self)
			}
			before := len(auditLines())
			walkRoutes(t, n, send)
			lines := auditLines()
			checkPrincipals(t, lines[:len(lines)-before], self)
		})
	}
}

func checkPrincipals(t *testing.T, lines []api.AuditLine, self api.Account) {
	t.Helper()
	seen := map[string]bool{}
	for _, l := range lines {
		seen[l.Event] = true
		switch {
		case l.By == self.Name && l.Principal == self.Principal:
		case l.By == "" && l.User == self.Name && l.Principal == self.Principal:
		case l.Event == "login" && l.Peer != "127.0.0.1:0": // the test's AMQP client, and a shovel
		case l.Event == "login_refused" && l.Principal == audit.Anonymous:
		default:
			t.Errorf("the caller %s has caused the line %+v", self.Principal, l)
		}
		if l.Event == "session_closed" && l.UserPrincipal != "local:guest" {
			t.Errorf("the closed session's user is not identified: %+v", l)
		}
	}
	for _, event := range auditedEvents {
		if !seen[event] {
			t.Errorf("no request has caused the event %s", event)
		}
	}
}
