package management_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// overHistory lets another user publish a message first. A get then searches the history for that
// message, and a publish, which only an administrator can try, republishes it.
func overHistory(t *testing.T, n *node.Node, who, vhost string) entrance {
	adminCall(t, n, "POST", "/api/definitions", fmt.Sprintf(`{
		"users":[{"name":"author","password":"secret","tags":"management,impersonator"}],
		"permissions":[{"vhost":%q,"user":"author","configure":"","write":".*","read":""}]}`, vhost), 204)
	author := overHTTP(t, n, "author:secret", vhost, false)
	path := "/api/message-history/" + vhost
	find := func(who, query string) (ref, verdict string) {
		status, text := request(t, n, who, "GET", path+"?"+query, "")
		var found api.MessageHistory
		switch {
		case status != 200:
			return "", verdictOfStatus(status)
		case json.Unmarshal([]byte(text), &found) != nil || len(found.Messages) == 0:
			return "", refused
		}
		return found.Messages[0].Ref, accepted
	}
	return func(o operation) string {
		if o.verb == "get" {
			author(operation{verb: "publish", name: "amq.default", key: o.name})
			_, verdict := find(who, "queue="+o.name)
			return verdict
		}
		mark := rand.Text()
		headers := map[string]any{"mark": mark}
		maps.Copy(headers, o.arguments)
		o.arguments = headers
		author(o)
		ref, verdict := find("guest:guest", "header=mark%3D"+mark)
		if verdict != accepted {
			return verdict
		}
		status, _ := request(t, n, who, "POST", path+"/republish", toJSON(t, api.Republish{Refs: []string{ref}}))
		return verdictOfStatus(status)
	}
}
