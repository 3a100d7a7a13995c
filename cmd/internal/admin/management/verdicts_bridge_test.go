package management_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// expressibleByShovel reports whether a shovel's definition can ask for the operation.
func expressibleByShovel(o operation) bool {
	plainPublish := o.verb == "publish" && o.arguments == nil && o.userID == "" // a shovel removes another's user-id
	return (plainPublish || slices.Contains([]string{"queue", "get"}, o.verb)) && utf8.ValidString(o.name) && len(o.name) <= 255
}

// overShovel performs operations by shovels that user owns in vhost. Their other ends are in a
// second vhost, where the user may do everything.
func overShovel(t *testing.T, n *node.Node, user, vhost string) entrance {
	other := vhost + "-other"
	furnishVhost(t, n, other, user, ".*")
	count := 0
	return func(o operation) string {
		count++
		name := fmt.Sprint("s", count)
		value := map[string]any{"src-uri": "amqp:///" + other, "src-queue": name, "dest-uri": "amqp:///" + vhost, "dest-queue": o.name}
		switch o.verb {
		case "queue":
			value["dest-queue-args"] = o.arguments
		case "get":
			value = map[string]any{"src-uri": "amqp:///" + vhost, "src-queue": o.name, "dest-uri": "amqp:///" + other, "dest-queue": name}
		case "publish":
			delete(value, "dest-queue")
			value["dest-exchange"], value["dest-exchange-key"] = o.name, o.key
			adminCall(t, n, "PUT", "/api/queues/"+other+"/"+name, `{"durable":true}`, 201)
			adminCall(t, n, "POST", "/api/exchanges/"+other+"/amq.default/publish",
				`{"routing_key":"`+name+`","payload":"","payload_encoding":"string","properties":{"headers":`+
					toJSON(t, o.arguments)+`}}`, 200)
		}
		path := "/api/parameters/shovel/" + vhost + "/" + name
		if status, _ := request(t, n, user+":secret", "PUT", path, toJSON(t, map[string]any{"value": value})); status >= 300 {
			return refused
		}
		defer adminCall(t, n, "DELETE", path, "", 204)
		verdict := ""
		nodetest.Eventually(t, fmt.Sprintf("the shovel for %.100q has a verdict", fmt.Sprint(o)), func() bool {
			var s api.Shovel
			_, text := request(t, n, "guest:guest", "GET", "/api/shovels/vhost/"+vhost+"/"+name, "")
			_ = json.Unmarshal([]byte(text), &s) // an error leaves no verdict
			aside, _ := request(t, n, "guest:guest", "GET", "/api/queues/"+vhost+"/"+name+".set-aside", "")
			switch {
			case s.Reason != "" || aside == 200:
				verdict = refused
			case s.State == "running" && (o.verb != "publish" || s.Forwarded > 0):
				verdict = accepted
			}
			return verdict != ""
		})
		return verdict
	}
}
