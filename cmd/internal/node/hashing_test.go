package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
)

// mappingIn returns the queues to which the exchanges "old" and "new" of a vhost send some keys.
func mappingIn(t *testing.T, n *Node, vhost string) (text string) {
	for _, group := range n.groups.Data() {
		n.groups.View(group, func(m *core.View) {
			if _, here := m.Vhost(vhost); !here {
				return
			}
			var queues []string
			for k := range 80 {
				x, err := m.Explain(vhost, coretest.Record([]string{"old", "new"}[k%2], fmt.Sprint(k), nil, ""))
				succeed(t, err)
				queues = append(queues, x.Queues...)
			}
			if text != "" && text != strings.Join(queues, " ") {
				t.Errorf("the fragments of %s map keys differently", vhost)
			}
			text = strings.Join(queues, " ")
		})
	}
	return text
}

func TestExportedDefinitionsKeepTheMappingsOfHashingExchanges(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := serving(t, settings(t, 1))
		nodetest.Call(t, n, "POST", "/api/definitions/%2F", `{"product_name":"Understudy","understudy_feature_level":4,
			"exchanges":[{"name":"old","type":"x-consistent-hash"}]}`, 204)
		ch := channelOf(t, dial(t, n))
		succeed(t, ch.ExchangeDeclare("new", "x-consistent-hash", true, false, false, false, nil))
		for _, queue := range []string{"d", "b", "e", "a", "c"} {
			_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
			succeed(t, err)
			succeed(t, ch.QueueBind(queue, "2", "old", false, nil))
			succeed(t, ch.QueueBind(queue, "2", "new", false, nil))
			succeed(t, ch.QueueBind(queue, "1", "new", false, nil))
		}
		want, from := mappingIn(t, n, "/"), "%2F"
		for _, to := range []struct{ name, vhost string }{{"copy", `{}`}, {"split", `{"fragments":2}`}, {"last", `{}`}} {
			_, exported := nodetest.Ask(t, n, "/api/definitions/"+from)
			administer(t, n, "PUT", "/api/vhosts/"+to.name, to.vhost)
			administer(t, n, "POST", "/api/definitions/"+to.name, exported)
			if got := mappingIn(t, n, to.name); got != want || len(strings.Fields(got)) != 80 {
				t.Errorf("%s maps keys to\n%s\nwant\n%s", to.name, got, want)
			}
			from = to.name
		}
	})
}
