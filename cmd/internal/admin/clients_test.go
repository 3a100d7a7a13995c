package admin

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

func (f *fake) ConnectionsNamed(_ context.Context, name string) []api.Connection {
	return slices.DeleteFunc([]api.Connection{
		{Name: "a -> b", UserProvidedName: "Billing worker", User: "u", Vhost: "/", Channels: 2},
		{Name: "c -> d", ContainerID: "shop-1", User: "policymaker", Vhost: "other"},
	}, func(c api.Connection) bool { return name != "" && c.Name != name })
}

func (f *fake) CloseConnection(_ context.Context, name, reason string) (bool, error) {
	return strings.Contains(name, " -> "), f.called("close %s: %s", name, reason)
}

func (f *fake) ConnectionsByUser(ctx context.Context) map[string]int {
	users := map[string]int{}
	for _, c := range f.ConnectionsNamed(ctx, "") {
		users[c.User]++
	}
	return users
}

func (f *fake) CloseConnectionsOf(_ context.Context, user, _, reason string) error {
	return f.called("close those of %s: %s", user, reason)
}

func (f *fake) CountChannels(vhosts []string, match func(user, owner string) bool) (count int) {
	for _, vhost := range vhosts {
		count += len(slices.DeleteFunc(f.Channels(vhost, everything), func(c api.Channel) bool { return !match(c.User, c.Owner) }))
	}
	return count
}

func (f *fake) Channels(vhost string, _ core.Selection) []api.Channel {
	if vhost != "" && vhost != "/" {
		return nil
	}
	ref := api.ConnectionRef{Name: "a -> b"}
	return []api.Channel{
		{Name: "a -> b (1)", User: "u", Vhost: "/", ConnectionDetails: ref},
		{Name: "e -> f (1)", User: "policymaker", Vhost: "/", ConnectionDetails: api.ConnectionRef{Name: "e -> f"}},
	}
}

func TestConnectionsAndChannelsByTheirPaths(t *testing.T) {
	f := &fake{vhost: "/"}
	for _, c := range []struct {
		path   string
		edit   func(*http.Request)
		status int
		has    string // names in the answer, in order
	}{
		{"/api/connections", as("monitoring"), 200, "a -> b,c -> d"},
		{"/api/connections", as("policymaker"), 200, "c -> d"},
		{"/api/connections?search=billing", as("monitoring"), 200, "a -> b"},
		{"/api/connections?page=1&search=SHOP", as("monitoring"), 200, "c -> d"},
		{"/api/connections?search=maker", as("monitoring"), 200, "c -> d"},
		{"/api/connections?search=b&name=c", as("monitoring"), 200, "a -> b"}, // the name filter applies only with ?page=
		{"/api/connections?search=nobody", as("monitoring"), 200, ""},
		{"/api/connections/username/u", as("monitoring"), 200, "a -> b"},
		{"/api/vhosts/%2F/connections", as("monitoring"), 200, "a -> b"},
		{"/api/vhosts/none/connections", as("monitoring"), 404, ""},
		{"/api/connections/a%20-%3E%20b", as("monitoring"), 200, "a -> b"},
		{"/api/connections/a%20-%3E%20b", as("policymaker"), 404, ""},
		{"/api/connections/a%20-%3E%20b/channels", as("monitoring"), 200, "a -> b (1)"},
		{"/api/connections/x/channels", as("monitoring"), 404, ""},
		{"/api/channels", as("monitoring"), 200, "a -> b (1),e -> f (1)"},
		{"/api/channels", as("policymaker"), 200, "e -> f (1)"},
		{"/api/vhosts/%2F/channels", as("monitoring"), 200, "a -> b (1),e -> f (1)"},
		{"/api/channels/a%20-%3E%20b%20(1)", as("monitoring"), 200, "a -> b (1)"},
		{"/api/channels/a%20-%3E%20b%20(1)", as("policymaker"), 404, ""},
		{"/api/channels/x", as("monitoring"), 404, ""},
	} {
		w := f.call("GET", c.path, "", c.edit)
		var names []string
		for part := range strings.SplitSeq(w.Body.String(), `"name":"`) {
			if name, _, ok := strings.Cut(part, `"`); ok && !strings.HasPrefix(part, "[") && !strings.HasPrefix(part, "{") {
				names = append(names, strings.ReplaceAll(name, `\u003e`, ">"))
			}
		}
		got := strings.Join(names, ",")
		got = strings.NewReplacer("a -> b (1),a -> b", "a -> b (1)", "e -> f (1),e -> f", "e -> f (1)").Replace(got)
		if w.Code != c.status || (c.status == 200 && got != c.has) {
			t.Errorf("%s: %d %s (%s), want %d with %s", c.path, w.Code, w.Body, got, c.status, c.has)
		}
	}
}

func TestOnlyItsOwnerAndAdministratorsCloseAConnection(t *testing.T) {
	for _, c := range []struct {
		path, user string
		status     int
		calls      string
	}{
		{"a%20-%3E%20b", "administrator", 204, "close a -> b: Closed via management plugin"},
		{"a%20-%3E%20b", "monitoring", 403, ""},
		{"c%20-%3E%20d", "policymaker", 204, "close c -> d: Closed via management plugin"},
		{"none", "administrator", 404, "close none: Closed via management plugin"},
		{"username/u", "administrator", 204, "close those of u: Closed via management plugin"},
		{"username/u", "monitoring", 403, ""},
		{"username/policymaker", "policymaker", 204, "close those of policymaker: Closed via management plugin"},
	} {
		f := &fake{vhost: "/"}
		w := f.call("DELETE", "/api/connections/"+c.path, "", as(c.user))
		if got := strings.Join(f.calls, ","); w.Code != c.status || got != c.calls {
			t.Errorf("%s closes %s: %d, calls %q, want %d and %q", c.user, c.path, w.Code, got, c.status, c.calls)
		}
	}
}

func TestFailedHealthChecksGiveTheirReason(t *testing.T) {
	day := 24 * time.Hour
	well := []api.Group{{Group: 1, Leader: 1}}
	for _, c := range []struct {
		f      fake
		check  string
		status int
		has    string
	}{
		{fake{groups: well}, "alarms", 200, `"status":"ok"`},
		{fake{groups: well, full: "disk full"}, "local-alarms", 503, `"alarms":[{"node":"understudy@1","resource":"disk"}]`},
		{
			fake{groups: well, member: []api.Member{{ID: 1, Alarms: []string{"memory"}}}},
			"local-alarms",
			503,
			`"alarms":[{"node":"understudy@1","resource":"memory"}]`,
		},
		{
			fake{groups: well, member: []api.Member{{ID: 2, Alarms: []string{"disk"}}}},
			"alarms",
			503,
			`"alarms":[{"node":"understudy@2","resource":"disk"}]`,
		},
		{fake{groups: well, member: []api.Member{{ID: 2, Alarms: []string{"disk"}}}}, "local-alarms", 200, `"status":"ok"`},
		{fake{ready: errors.New("no quorum")}, "virtual-hosts", 503, "no quorum"},
		{fake{ready: errors.New("group 2 has stopped")}, "quorum-queues-without-elected-leaders/all-vhosts", 503, "group 2 has stopped"},
		{fake{}, "port-listener/5672", 200, `"port":5672`},
		{fake{}, "port-listener/1", 503, `"missing":1,"ports":[5672]`},
		{fake{}, "port-listener/x", 400, "number"},
		{fake{}, "protocol-listener/amqp091", 200, `"protocol":"amqp"`},
		{fake{}, "protocol-listener/mqtt", 503, `"missing":"mqtt","protocols":["amqp"]`},
		{voters(true), "node-is-quorum-critical", 200, "single node cluster"},
		{fake{groups: []api.Group{{Voters: []uint64{1}, Learners: []uint64{2}}}},
			"node-is-quorum-critical", 503, "no quorum of its 1 voters"},
		{voters(true, true, true), "node-is-quorum-critical", 200, `"status":"ok"`},
		{voters(true, true, false), "node-is-mirror-sync-critical", 503, "no quorum of its 3 voters without understudy@1, understudy@3"},
		{fake{}, "certificate-expiration/1/weeks", 200, `"status":"ok"`},
		{
			fake{certificates: []api.Expiring{{File: "c.pem", NotAfter: time.Now().Add(6 * day)}}},
			"certificate-expiration/1/weeks",
			503,
			"c.pem",
		},
		{
			fake{certificates: []api.Expiring{{File: "c.pem", NotAfter: time.Now().Add(8 * day)}}},
			"certificate-expiration/1/weeks",
			200,
			"ok",
		},
		{fake{}, "certificate-expiration/1/fortnights", 400, "not recognised"},
		{fake{}, "certificate-expiration/-1/days", 400, "Invalid"},
	} {
		w := c.f.call("GET", "/api/health/checks/"+c.check, "")
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.has) {
			t.Errorf("%s: %d %s, want %d with %s", c.check, w.Code, w.Body, c.status, c.has)
		}
	}
}

func (f *fake) GetMessages(_ context.Context, user, vhost, queue string, q api.GetMessages) ([]api.Message, error) {
	return []api.Message{{Payload: "p"}}, f.called("%s gets %d from %s %s: %s %s", user, q.Count, vhost, queue, q.AckMode, q.Encoding)
}

func (f *fake) MoveMessages(_ context.Context, user, vhost, queue string, x api.Move, dry bool) (api.Moved, error) {
	return api.Moved{}, f.called("%s moves of %s in %s to %q, back %v, dry %v", user, queue, vhost, x.To, x.Back, dry)
}

func (f *fake) RouteMessage(_ context.Context, user, vhost, exchange string, p api.PublishMessage) (api.Route, error) {
	return api.Route{}, f.called("%s asks for %s by %q in %s", user, p.RoutingKey, exchange, vhost)
}

func (f *fake) PublishMessage(_ context.Context, user, vhost, exchange string, p api.PublishMessage) (bool, error) {
	return true, f.called("%s publishes %s to %s %q %s", user, p.Payload, vhost, exchange, p.RoutingKey)
}

func (f *fake) PeekMessages(_ context.Context, user, vhost, queue string, p api.Peek) (api.Peeked, error) {
	return api.Peeked{Total: 7}, f.called("%s looks into %s %s: %+v", user, vhost, queue, p)
}

func (f *fake) MessageGroups(_ context.Context, user, vhost, queue string) (api.MessageGroups, error) {
	return api.MessageGroups{}, f.called("%s lists the message groups of %s %s", user, vhost, queue)
}

func (f *fake) Unacked(vhost, queue string, limit int) []api.Delivery {
	_ = f.called("%d of %s %s", limit, vhost, queue)
	return []api.Delivery{{User: "guest", Session: new("s")}, {User: "management", Session: new("own")}}
}

func (f *fake) SessionDeliveries(s api.Session, limit int) []api.Delivery {
	_ = f.called("%d of session %s", limit, s.ID)
	return []api.Delivery{}
}

func TestAQueueIsLookedInto(t *testing.T) {
	f := &fake{queues: queues(1), vhost: "/", sessions: []api.Session{{ID: "s", User: "guest", Vhost: "/"}}}
	for _, c := range []struct {
		path, as string
		status   int
		has      string
	}{
		{"queues/%2F/q0/messages", "guest", 200, `"total":7`},
		{"queues/%2F/q0/messages?from=5&count=100&truncate=0", "management", 200, `"total":7`},
		{"queues/%2F/q0/messages?count=101", "guest", 400, `count \"101\" must be an integer from 1 to 100`},
		{"queues/%2F/q0/messages?from=-1", "guest", 400, "from 0 to"},
		{"queues/other/q0/messages", "guest", 404, "Not Found"},
		{"queues/%2F/q0/unacked", "guest", 200, `"session":"s"`},
		{"queues/%2F/q0/unacked?count=5", "management", 200, `"session":null,`},
		{"queues/%2F/q0/unacked?count=5", "management", 200, `"session":"own"`},
		{"queues/%2F/q0/unacked?count=x", "guest", 400, "must be an integer"},
		{"queues/%2F/none/unacked", "guest", 404, "Not Found"},
		{"sessions/%2F/s/deliveries?count=3", "guest", 200, "[]"},
		{"sessions/%2F/s/deliveries", "management", 404, "Not Found"}, // the session belongs to another user
	} {
		edit := as(c.as)
		if c.as == "guest" {
			edit = func(*http.Request) {}
		}
		if w := f.call("GET", "/api/"+c.path, "", edit); w.Code != c.status || !strings.Contains(w.Body.String(), c.has) {
			t.Errorf("%s as %s: %d %s, want %d with %s", c.path, c.as, w.Code, w.Body, c.status, c.has)
		}
	}
	want := []string{
		"guest looks into / q0: {From:0 Count:20 Truncate:1000}", "management looks into / q0: {From:5 Count:100 Truncate:0}",
		"100 of / q0", "5 of / q0", "5 of / q0",
		"3 of session s",
	}
	if !slices.Equal(f.calls, want) {
		t.Errorf("calls %q", f.calls)
	}
}

func TestMessagesAreGotAndPublished(t *testing.T) {
	for _, c := range []struct{ path, body, call, has string }{
		{"queues/%2F/q/get", `{"count":"2","ackmode":"reject_requeue_true","encoding":"base64","queue":"q","vhost":"/"}`,
			"guest gets 2 from / q: reject_requeue_true base64", `"payload":"p"`},
		{"queues/%2F/q/get", `{"requeue":false}`, "guest gets 1 from / q: ack_requeue_false auto", `"payload":"p"`},
		{"exchanges/%2F/amq.default/publish", `{"properties":[],"routing_key":"k","payload":"x","payload_encoding":"string"}`,
			`guest publishes x to / "" k`, `{"routed":true}`},
		{"exchanges/%2F/amq.topic/publish", `{"properties":{"delivery_mode":2,"priority":"3","headers":{"a":1}},"payload":"x"}`,
			`guest publishes x to / "amq.topic" `, `{"routed":true}`},
	} {
		f := &fake{}
		w := f.call("POST", "/api/"+c.path, c.body)
		if w.Code != 200 || len(f.calls) != 1 || f.calls[0] != c.call || !strings.Contains(w.Body.String(), c.has) {
			t.Errorf("%s %s: %d %s, calls %q, want %q", c.path, c.body, w.Code, w.Body, f.calls, c.call)
		}
	}
	for _, bad := range []string{`{"count":"many"}`, `{"requeue":"perhaps"}`, `[]`} {
		f := &fake{}
		if w := f.call("POST", "/api/queues/%2F/q/get", bad); w.Code != 400 || f.calls != nil {
			t.Errorf("%s: %d %v, want 400 and no call", bad, w.Code, f.calls)
		}
	}
}

func TestOverviewCountsTheConnectionsThatTheCallerMaySee(t *testing.T) {
	for user, want := range map[string]string{"monitoring": "2", "policymaker": "1", "management": "0"} {
		f := &fake{vhost: "/"}
		if w := f.call("GET", "/api/overview", "", as(user)); w.Code != 200 ||
			!strings.Contains(w.Body.String(), `"connections":`+want+`,`) {
			t.Errorf("%s: %d %s, want connections: %s", user, w.Code, w.Body, want)
		}
	}
}

func (f *fake) FindMessages(context.Context, string, string, api.MessageSearch, func(string)) (api.MessageHistory, error) {
	return api.MessageHistory{}, nil
}

func (f *fake) RepublishMessages(context.Context, string, string, api.Republish) (api.Republished, error) {
	return api.Republished{}, nil
}
