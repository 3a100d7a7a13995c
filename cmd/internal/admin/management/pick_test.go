package management_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// queuesOf lists queues with a query string, and returns their names.
func queuesOf(t *testing.T, n *node.Node, query string) []string {
	t.Helper()
	status, text := ask(t, n, "/api/queues?columns=name&"+query)
	var rows []api.QueueBasics
	if err := json.Unmarshal([]byte(text), &rows); status != 200 || err != nil {
		t.Fatalf("%s: %d %s", query, status, text)
	}
	return names(rows, func(q api.QueueBasics) string { return q.Name })
}

// Sorting queues by their sort keys alone must give the same order as sorting their full rows.
func TestQueuesAreSortedByTheirNumbersAsByTheirRows(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	client := dial(t, n)
	ch, err := client.Channel()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 9 {
		name := fmt.Sprint("q", i*5%9)
		for range i % 4 {
			send(t, client, name, strings.Repeat("x", 100*i))
		}
		if _, err := ch.QueueDeclare(name, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		for range i % 3 {
			if _, err := ch.Consume(name, "", false, false, false, false, nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	eventually(t, "rates are there", func() bool {
		send(t, client, "q0", "x") // the first sample may have counted all earlier messages
		_, text := ask(t, n, "/api/queues?sort=message_stats.publish_details.rate&sort_reverse=true&page=1&page_size=1&columns=message_stats.publish_details.rate")
		return !strings.Contains(text, `"rate":0}`)
	})
	var rows []map[string]any
	_, text := ask(t, n, "/api/queues")
	if err := json.Unmarshal([]byte(text), &rows); err != nil || len(rows) != 9 {
		t.Fatalf("%v %s", err, text)
	}
	for _, field := range api.QueueOrders {
		if strings.HasSuffix(field, ".rate") { // rates decay between the requests
			queuesOf(t, n, "sort="+field)
			continue
		}
		for _, turn := range []int{1, -1} {
			want := slices.Clone(rows)
			slices.SortStableFunc(want, func(a, b map[string]any) int {
				x, numbers := a[field].(float64)
				if !numbers {
					return turn * strings.Compare(fmt.Sprint(a[field]), fmt.Sprint(b[field]))
				}
				return turn * cmp.Compare(x, b[field].(float64))
			})
			if field == "" && turn < 0 { // the default order, reversed
				slices.Reverse(want)
			}
			got := queuesOf(t, n, fmt.Sprintf("sort=%s&sort_reverse=%v", field, turn < 0))
			if wanted := names(want, func(q map[string]any) string { return q["name"].(string) }); !slices.Equal(got, wanted) {
				t.Errorf("sort=%s, %d: %q, want %q", field, turn, got, wanted)
			}
		}
	}
}

func TestFiltersFindTheQueuesThatNeedAttention(t *testing.T) {
	management.LongUnacked(100 * time.Millisecond)
	defer management.LongUnacked(time.Minute)
	n := start(t, settings(t, 1))
	ready(t, n)
	client := dial(t, n)
	ch, err := client.Channel()
	if err != nil {
		t.Fatal(err)
	}
	talk(t, n, []exchange{
		{"PUT", "/api/queues/%2F/empty", "{}", 201, ""}, {"PUT", "/api/queues/%2F/dead", "{}", 201, ""},
		{"PUT", "/api/queues/%2F/dying", `{"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dead"}}`, 201, ""},
	})
	publish := func(queue string) {
		if err := ch.Publish("", queue, false, false, amqp.Publishing{}); err != nil {
			t.Fatal(err)
		}
	}
	send(t, client, "left", "x")
	send(t, client, "held", "x")
	publish("dying")
	if _, err := ch.Consume("held", "", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a message is got", func() bool {
		d, ok, err := ch.Get("dying", false)
		return err == nil && ok && d.Reject(false) == nil
	})
	for only, want := range map[string][]string{
		"unconsumed":                {"dead", "left"},
		"dead-letters":              {"dead"},
		"unacked-long":              {"held"},
		"dead-letters,unacked-long": nil,
	} {
		eventually(t, only, func() bool { return slices.Equal(queuesOf(t, n, "only="+only), want) })
	}
	publish("left")
	eventually(t, "a page counts what it is of", func() bool {
		_, text := ask(t, n, "/api/queues?page=1&page_size=1&sort=messages&sort_reverse=true&only=unconsumed&columns=name")
		return strings.HasPrefix(text, `{"filtered_count":2,"item_count":1,"items":[{"name":"left"}],"page":1,"page_count":2,"page_size":1,"total_count":5}`)
	})
}
