package node

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestDeletingAUserEndsItsNamedSessionsInEveryProtocol(t *testing.T) {
	for name, deleteAnn := range map[string]func(*testing.T, *Node){
		"one user": func(t *testing.T, n *Node) { nodetest.Call(t, n, "DELETE", "/api/users/ann", "", 204) },
		"several users": func(t *testing.T, n *Node) {
			nodetest.Call(t, n, "POST", "/api/users/bulk-delete", `{"users":["none","ann"]}`, 204)
		},
		"a repeat after an interruption": func(t *testing.T, n *Node) {
			wantSuccess(t, n.accounts.DeleteUser(t.Context(), "guest", "ann"))
			settle()
			if _, sessions := nodetest.Ask(t, n, "/api/sessions"); strings.Contains(sessions, "connected") {
				t.Errorf("the node has not ended the session that was attached to it: %s", sessions)
			}
			nodetest.Call(t, n, "DELETE", "/api/users/ann", "", 404)
		},
	} {
		withAlarms(t, func(t *testing.T, n *Node, _ func(bool)) {
			for _, kind := range []string{"AMQP 1.0 session", "STOMP session", "MQTT subscription"} {
				wantSuccess(t, additions()[kind](t, n, fmt.Sprint(len(kind))))
			}
			for i := range 130 { // more than one log entry closes
				wantSuccess(t, addOverMQTT(t, n, mqtttest.Options{ID: fmt.Sprint("device", i), Persistent: true}, ""))
			}
			will := &mqtttest.Message{Topic: "wills", Payload: "forbidden"}
			openMQTT(t, n, mqtttest.Options{ID: "connected", User: "ann", Persistent: true, Will: will})
			wantSuccess(t, openMQTT(t, n, mqtttest.Options{ID: "other", User: "bob", Persistent: true}).Close())
			deleteAnn(t, n)
			const want = `^1 queues, \d+ exchanges, 1 bindings, 1 named sessions and 0 messages$`
			if got := stateSize(n); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("%s: the vhost has %s, want %s", name, got, want)
			}
		})
	}
}
