package management_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// overMetrics scrapes the metrics port, without a login, for the queues that match a pattern.
func overMetrics(t *testing.T, n *node.Node) entrance {
	return func(o operation) string {
		target := "http://" + address(n, "http/prometheus") + "/metrics/detailed?family=queue_metrics&queue=" + url.QueryEscape(o.name)
		response := must(nodetest.WebClient().Get(target))(t)
		defer response.Body.Close()
		return verdictOfStatus(response.StatusCode)
	}
}

// checkFilterLimits filters the queues by a cheap, an oversized and a costly pattern, at the metrics
// port and in a listing.
func checkFilterLimits(t *testing.T, n *node.Node, scrape entrance) {
	t.Helper()
	for i := range 20 {
		adminCall(t, n, "PUT", fmt.Sprintf("/api/queues/%%2F/%d%s", i, strings.Repeat("q", 250)), `{"durable":true}`, 201)
	}
	for text, want := range map[string]string{
		"^mine": accepted,
		"^none" + strings.Repeat("(?:.?){1000}", 80): refused,
		strings.Repeat("(?:.?){1000}", 4) + "[!?]":   refused,
	} {
		status, _ := request(t, n, "guest:guest", "GET", "/api/queues?page=1&use_regex=true&name="+url.QueryEscape(text), "")
		scraped := scrape(operation{verb: "filter", name: text})
		if listed := verdictOfStatus(status); listed != want || scraped != want {
			t.Errorf("%.30q: a listing is %s and a scrape is %s, want %s", text, listed, scraped, want)
		}
	}
}
