package management_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// expressibleByMigration reports whether a client of the other broker can make a migration try the operation.
func expressibleByMigration(o operation) bool {
	names := map[string][]string{
		"queue": {"mine2", "secret2"}, "exchange": {"mine2", "secret2"}, "publish": {"amq.topic", "secretx"}, "get": {"mine", "secretq"},
	}
	return slices.Contains(names[o.verb], o.name) && o.arguments == nil && o.userID == ""
}

// migrator performs each operation by a new migration. A second vhost stands in for RabbitMQ.
type migrator struct {
	t                   *testing.T
	n                   *node.Node
	owner, vhost, other string
}

// overMigration performs operations as an administrator who has the permissions of user in vhost.
func overMigration(t *testing.T, n *node.Node, user, vhost string) entrance {
	m := migrator{t, n, vhost + "-owner", vhost, vhost + "-other"}
	adminCall(t, n, "PUT", "/api/users/"+m.owner, `{"password":"secret","tags":"administrator"}`, 201)
	for _, kind := range []string{"permissions", "topic-permissions"} {
		path := "/api/" + kind + "/" + vhost + "/"
		if status, text := request(t, n, "guest:guest", "GET", path+user, ""); status == 200 {
			adminCall(t, n, "PUT", path+m.owner, strings.Trim(text, "[]\n"), 201)
		}
	}
	furnishVhost(t, n, m.other, m.owner, ".*")
	adminCall(t, n, "PUT", "/api/exchanges/"+m.other+"/mine.costly", `{"type":"fanout"}`, 201)
	adminCall(t, n, "POST", "/api/bindings/"+m.other+"/e/mine.costly/q/mine", `{}`, 201)
	return m.do
}

func (m migrator) do(o operation) string {
	t := m.t
	far := must(inVhost(t, m.n, m.other).Channel())(t)
	defer far.Close()
	defer m.stop()
	switch o.verb {
	case "publish": // only a trial routes messages
		m.start(api.MigrationTry, "")
		must(far.PublishWithDeferredConfirm(o.name, o.key, false, false, amqp.Publishing{Headers: o.arguments}))(t)
		return m.await(`"moved_here":1`, "is dropped")
	case "get":
		adminCall(t, m.n, "POST", "/api/exchanges/"+m.vhost+"/amq.default/publish",
			`{"routing_key":"`+o.name+`","payload":"","payload_encoding":"string","properties":{}}`, 200)
		must(far.Consume(o.name, "", true, false, false, false, nil))(t)
		m.start(api.MigrationMove, "^"+o.name+"$")
		return m.await(`"moved_there":1`, "ACCESS_REFUSED - read", "it cannot be counted")
	}
	overHTTP(t, m.n, "guest:guest", m.other, false)(o)
	m.start(api.MigrationMove, "^"+o.name+"$")
	if status, _ := request(t, m.n, "guest:guest", "GET", "/api/"+o.verb+"s/"+m.vhost+"/"+o.name, ""); status == 200 {
		return accepted
	}
	return refused
}

func (m migrator) start(mode, queues string) {
	x := api.NewMigration{
		Mode: mode, Queues: queues, Accept: ".*",
		From:      "amqp://" + m.owner + ":secret@" + nodetest.Address(m.n, "amqp") + "/" + m.other,
		FromAdmin: "http://" + nodetest.Address(m.n, "http"),
	}
	if status, text := request(m.t, m.n, m.owner+":secret", "PUT", "/api/migrations/"+m.vhost, toJSON(m.t, x)); status != 204 {
		m.t.Fatalf("the migration does not start: %d %s", status, text)
	}
	m.await(`"state":"running"`)
}

// await returns a verdict once the list of migrations has one of the texts.
func (m migrator) await(success string, refusals ...string) (verdict string) {
	nodetest.Eventually(m.t, fmt.Sprintf("the migration of %s shows %s or one of %q", m.vhost, success, refusals), func() bool {
		_, text := request(m.t, m.n, "guest:guest", "GET", "/api/migrations", "")
		if strings.Contains(text, success) {
			verdict = accepted
		} else if slices.ContainsFunc(refusals, func(refusal string) bool { return strings.Contains(text, refusal) }) {
			verdict = refused
		}
		return verdict != ""
	})
	return verdict
}

// stop leaves the vhost empty and without the record of a migration, as the next trial requires.
func (m migrator) stop() {
	adminCall(m.t, m.n, "PUT", "/api/migrations/"+m.vhost, `{"mode":"stop"}`, 204)
	nodetest.Eventually(m.t, "the migration has ended", func() bool {
		var rows []api.Migration
		_, text := request(m.t, m.n, "guest:guest", "GET", "/api/migrations", "")
		return json.Unmarshal([]byte(text), &rows) == nil && len(rows) == 0
	})
	adminCall(m.t, m.n, "PUT", "/api/migrations/"+m.vhost+"/agreed", `{"parts":[{}]}`, 204)
	for _, queue := range []string{"mine", "secretq"} {
		adminCall(m.t, m.n, "DELETE", "/api/queues/"+m.vhost+"/"+queue+"/contents", "", 204)
	}
}
