package node

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

const retainedPath = "/api/retained-messages/%2F"

// wantRetained checks the topics that a user gets for a filter, in pages of two.
func wantRetained(t *testing.T, n *Node, who, filter, want string) {
	t.Helper()
	var topics []string
	for page, more := (api.RetainedPage{}), true; more; more = page.Next != "" {
		query := url.Values{"filter": {filter}, "count": {"2"}, "after": {page.Next}}
		status, body := nodetest.Request(t, n, who, "GET", retainedPath+"?"+query.Encode(), "")
		page = api.RetainedPage{}
		if status != 200 || json.Unmarshal([]byte(body), &page) != nil || len(page.Messages) > 2 {
			t.Fatalf("%q: %d %.300s", filter, status, body)
		}
		for _, m := range page.Messages {
			topics = append(topics, m.Topic)
		}
	}
	if got := strings.Join(topics, " "); got != want {
		t.Errorf("%q at %s finds %.300q, want %.300q", filter, n.Name(), got, want)
	}
}

// retainedStep is a request about the retained messages of the vhost "/".
func retainedStep(method, query string, status int, says string) nodetest.Exchange {
	return nodetest.Exchange{Method: method, Path: retainedPath + query, Status: status, Says: says}
}

func TestRetainedMessagesAreManagedAtANodeWithoutAReplica(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, first *Node) {
		long := "long/" + strings.Repeat("é", 30_000)
		retainTopics(t, first, "fw/1.2", "fw/1/2", "$own", long, long+"/a", long+"/b")
		c := openMQTT(t, first, mqtttest.Options{})
		c.Publish(mqtttest.Message{Topic: "large", Payload: strings.Repeat("x", 600_000) + "end", QoS: 2, Retain: true}).Want("PUBREC #1")
		c.Publish(mqtttest.Message{Topic: "brief", Payload: "on", Retain: true, Properties: mqtttest.Number(2, 3600)})
		for i := range 600 {
			c.Publish(mqtttest.Message{Topic: fmt.Sprint("many/", i, "/state"), Payload: "x", Retain: true})
		}
		c.Subscribe("many/7/state", 0x20).Want("SUBACK 00")
		n := joinWithoutReplicas(t, first, 2)
		wantRetained(t, n, "guest:guest", "+/+/none", "")
		nodetest.Talk(t, n, []nodetest.Exchange{
			{Method: "GET", Path: "/api/overview", Status: 200, Says: `"retained_messages":608`},
			{Method: "GET", Path: "/api/vhosts/%2F", Status: 200, Says: `"retained_messages":608,"retained_bytes":8`},
			retainedStep("GET", "?filter=brief", 200, `"payload_bytes":2,"qos":0,"expires_at":9`),
			retainedStep("GET", "?filter=large", 200, `"payload_bytes":600003,"qos":2,"expires_at":null,"user":"guest"`),
			retainedStep("GET", "/content?topic=large", 200, `xxxend"`),
			retainedStep("GET", "/content?topic=large&truncate=2", 200, `"payload":"xx"`),
			retainedStep("GET", "/content?topic=fw/%2B", 400, "has a wildcard"),
			retainedStep("GET", "?after=!", 400, "the field next"),
			retainedStep("GET", "?filter=%00", 400, "without NUL"),
			retainedStep("DELETE", "?filter=many/%23&dry-run=true", 200, `"messages":600`),
			retainedStep("DELETE", "?filter=many/%2B/state", 200, `"messages":600,"payload_bytes":600`),
			retainedStep("DELETE", "?topic=fw/1.2", 200, `"messages":1`),
			retainedStep("DELETE", "?topic=fw/1.2", 404, "has no retained message"),
			{Method: "GET", Path: "/api/audit", Status: 200, Says: `600 of exchange \"amq.topic\" that match \"many/+/state\"`},
		})
		wantRetained(t, n, "guest:guest", "", "$own brief fw/1/2 large "+long+" "+long+"/a "+long+"/b")
		c.Want("nothing").Subscribe("fw/#", 0).Want("SUBACK 00", "fw/1/2 q0 retained x", "nothing")
		nodetest.Talk(t, first, []nodetest.Exchange{
			{Method: "GET", Path: "/metrics/vhosts", Status: 200, Says: `understudy_retained_messages{vhost="/",fragment="0"} 7`},
		})
		if _, text := nodetest.Ask(t, first, "/metrics"); strings.Contains(text, `vhost="`) {
			t.Error("/metrics needs no login, but names a vhost")
		}
	})
}

func TestTopicPermissionsGovernRetainedMessagesAsTheyGovernMQTT(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const device = "device:secret"
		nodetest.Call(t, n, "PUT", "/api/users/device", `{"password":"secret","tags":"management"}`, 201)
		nodetest.Permit(t, n, "device", "", ".*", ".*", 201)
		permit := func(write, read string, status int) {
			body := fmt.Sprintf(`{"exchange":"amq.topic","write":%q,"read":%q}`, write, read)
			nodetest.Call(t, n, "PUT", "/api/topic-permissions/%2F/device", body, status)
		}
		retainTopics(t, n, "d/a", "d/a.secret", "d/b", "other", "blind", "$hidden", "$shown")
		permit(`^(d[.]a|blind)$`, `^d[.][^.#]*$`, 201)
		wantRetained(t, n, device, "d/+", "d/a d/b")
		nodetest.TalkAs(t, n, device, []nodetest.Exchange{
			retainedStep("GET", "?filter=d/b", 200, `"expires_at":null}`),
			retainedStep("GET", "", 403, "use a filter"),
			retainedStep("GET", "/content?topic=other", 403, "read access"),
			retainedStep("GET", "/content?topic=d/a.secret", 403, "read access"),
			retainedStep("DELETE", "?all=true", 403, "read access"),
			retainedStep("DELETE", "?topic=d/b", 403, "write access"),
			retainedStep("DELETE", "?topic=d/b&dry-run=true", 403, "write access"),
			retainedStep("DELETE", "?topic=missing", 403, "write access"),
			retainedStep("DELETE", "?topic=blind&dry-run=true", 403, "read access"),
			retainedStep("DELETE", "?topic=blind", 200, `"messages":1`),
			retainedStep("DELETE", "?filter=d/%2B", 200, `"messages":1,"payload_bytes":1,"forbidden":1`),
		})
		permit(".*", `^([^$]|[$]shown)`, 204)
		wantRetained(t, n, device, "", "$shown d/a.secret d/b other")
		nodetest.TalkAs(t, n, device, []nodetest.Exchange{retainedStep("DELETE", "?all=true", 200, `"messages":4`)})
		wantRetained(t, n, "guest:guest", "", "$hidden")
	})
}

func TestRetainedMessagesAreDeletedDuringAnAlarm(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		c.MQTT = "127.0.0.1:0"
		n, write := reloading(t, c)
		ready(t, n)
		retainTopics(t, n, "a", "b")
		write("disk-free-min: 1000TB")
		nodetest.Call(t, n, "POST", reloadPath, "", 200)
		eventually(t, "the alarm is raised", func() bool { return n.alarms.Own() != 0 })
		time.Sleep(time.Second)
		nodetest.Talk(t, n, []nodetest.Exchange{retainedStep("DELETE", "?all=true", 200, `"messages":2`)})
	})
}

func TestAStandbyListsRetainedMessagesAndReplicatesTheirDeletion(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		from.MQTT = "127.0.0.1:0"
		source, standby := start(t, from), start(t, to)
		ready(t, source, standby)
		retainTopics(t, source, "a", "b")
		nodetest.Talk(t, source, []nodetest.Exchange{retainedStep("DELETE", "?topic=a", 200, `"messages":1`)})
		follows(t, source, standby)
		time.Sleep(time.Second) // for the standby's node to know the vhost and its users
		wantRetained(t, standby, "guest:guest", "", "b")
		nodetest.Talk(t, standby, []nodetest.Exchange{
			retainedStep("GET", "/content?topic=b", 200, `"payload":"x"`),
			retainedStep("DELETE", "?all=true&dry-run=true", 200, `"messages":1`),
			retainedStep("DELETE", "?all=true", 503, "standby"),
		})
	})
}

// Each response during the move must be right, or ask for a retry.
func TestRetainedMessagesAreListedAndDeletedWhileTheirVhostMoves(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		var topics []string
		for i := range 200 {
			topics = append(topics, fmt.Sprintf("t/%03d", i))
		}
		retainTopics(t, n, topics...)
		other := 3 - nodetest.VhostOf(t, n, "/").Group
		nodetest.Call(t, n, "POST", "/api/vhosts/%2F/move", fmt.Sprintf(`{"to_group":%d}`, other), 204)
		for after := 3; after > 0 && len(topics) > 1; time.Sleep(20 * time.Millisecond) {
			switch status, body := nodetest.Request(t, n, "guest:guest", "DELETE", retainedPath+"?topic="+topics[0], ""); status {
			case 200:
				topics = topics[1:]
			case 503:
			default:
				t.Fatalf("deleting %s: %d %s", topics[0], status, body)
			}
			status, body := nodetest.Ask(t, n, retainedPath+"?count=1")
			if status != 503 && !strings.Contains(body, topics[0]) {
				t.Fatalf("the listing is %d %s, want %s", status, body, topics[0])
			}
			if nodetest.VhostOf(t, n, "/").Group == other {
				after--
			}
		}
		if v := nodetest.VhostOf(t, n, "/"); v.Group != other || v.RetainedMessages != len(topics) {
			t.Errorf("the vhost is in group %d with %d messages, want %d with %d", v.Group, v.RetainedMessages, other, len(topics))
		}
	})
}
