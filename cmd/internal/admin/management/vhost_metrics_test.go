package management_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyMonitorsSeeAVhostsUseLimitsAndProblems(t *testing.T) {
	settings := settings(t, 1)
	settings.Metrics = "127.0.0.1:0"
	n := start(t, settings)
	ready(t, n)
	adminCall(t, n, "PUT", "/api/users/watcher", `{"password":"secret","tags":"monitoring"}`, 201)
	adminCall(t, n, "PUT", "/api/users/team", `{"password":"secret","tags":"management"}`, 201)
	adminCall(t, n, "PUT", "/api/vhosts/shop", `{}`, 201)
	adminCall(t, n, "PUT", "/api/policies/shop/short",
		`{"pattern":"^q$","definition":{"max-length":2,"dead-letter-exchange":"","dead-letter-routing-key":"dead"}}`, 201)
	client := inVhost(t, n, "shop")
	send(t, client, "dead", "x")
	for range 3 {
		send(t, client, "q", "x")
	}
	adminCall(t, n, "PUT", "/api/vhost-limits/shop/max-bytes", `{"value":1}`, 204)
	adminCall(t, n, "PUT", "/api/vhost-limits/shop/max-queues", `{"value":7}`, 204)

	var text string
	eventually(t, "the vhost is full", func() bool {
		_, text = request(t, n, "watcher:secret", "GET", "/metrics/vhosts", "")
		return strings.Contains(text, `understudy_vhost_problem{vhost="shop",problem="vhost-full",severity="warning"} 1`)
	})
	const shop = `{vhost="shop",fragment="0"`
	for _, line := range []string{
		"limit" + shop + `,limit="max-bytes"} 1`, "limit" + shop + `,limit="max-queues"} 7`, "queues" + shop + "} 2",
		"published_total" + shop + "} 4", "messages_ready" + shop + "} 4", "dead_letters_total" + shop + `,reason="maxlen"} 1`,
		"connections" + shop + "} 1", "connections_opened_total" + shop + `,node="understudy@1"} 1`,
		`publishers_waiting{vhost="shop"} 1`, `publishers_waiting{vhost="/"} 0`,
		fmt.Sprint("stored_bytes", shop, "} ", vhostOf(t, n, "shop").StoredBytes),
	} {
		if !strings.Contains(text, "\nunderstudy_vhost_"+line+"\n") {
			t.Errorf("%s is missing from\n%s", line, text)
		}
	}
	for who, want := range map[string]int{"nobody:": 401, "team:secret": 403} {
		if status, text := request(t, n, who, "GET", "/metrics/vhosts", ""); status != want {
			t.Errorf("%s gets %d %s, want %d", who, status, text, want)
		}
	}
	if open := scrape(t, n, "/metrics"); strings.Contains(open, "shop") || !strings.Contains(open, `concerns="vhost"`) {
		t.Errorf("/metrics names the vhost, or does not mark its problem:\n%s", open)
	}
}
