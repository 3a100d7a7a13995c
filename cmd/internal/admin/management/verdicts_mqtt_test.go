package management_test

import (
	"cmp"
	"net/url"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
)

// overMQTT subscribes in place of a bind. It reaches an exchange other than amq.topic through a
// binding whose key is that exchange's name.
func overMQTT(t *testing.T, n *node.Node, user, password, vhost string) entrance {
	return func(o operation) string {
		c := mqtttest.Dial(t, n, mqtttest.Options{User: vhost + ":" + user, Password: password}).Want("CONNACK 00")
		defer c.Close()
		if o.verb == "publish" && o.name != "amq.topic" {
			o.key = o.name
		}
		m := mqtttest.Message{Topic: strings.ReplaceAll(o.key, ".", "/"), QoS: 1}
		for name, value := range o.arguments {
			m.Properties += mqtttest.User(name, value.(string))
		}
		if o.verb == "bind" {
			c.Subscribe(m.Topic, 1)
		} else {
			c.Publish(m)
		}
		switch c.Next() {
		case "SUBACK 01", "PUBACK #1":
			return accepted
		case "SUBACK 87", "DISCONNECT 87":
			return forbidden
		}
		return refused
	}
}

// overRetained lists retained messages in place of a bind, and deletes one in place of a publish.
func overRetained(t *testing.T, n *node.Node, who, vhost string) entrance {
	return func(o operation) string {
		topic := strings.ReplaceAll(o.key, ".", "/")
		method, query := "GET", url.Values{"exchange": {o.source}, "filter": {topic}}
		if o.verb == "publish" {
			method, query = "DELETE", url.Values{"exchange": {o.name}, "topic": {cmp.Or(topic, "any")}}
		}
		status, text := request(t, n, who, method, "/api/retained-messages/"+vhost+"?"+query.Encode(), "")
		if strings.Contains(text, "has no retained message") {
			return accepted
		}
		return verdictOfStatus(status)
	}
}
