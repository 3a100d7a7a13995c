package node

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestANodeWaitsForTheClusterThatItIsToJoin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		addresses := nodetest.Addresses(t, 2)
		c := settings(t, 2)
		c.Admin, c.Join = addresses[0], "http://"+addresses[1]
		joined := make(chan *Node)
		go func() {
			n, err := Start(context.Background(), options(t, c))
			if err != nil {
				t.Error(err)
			}
			joined <- n
		}()
		eventually(t, "it says what it waits for", func() bool {
			answer, err := nodetest.WebClient().Get("http://" + c.Admin + "/health/ready")
			if err != nil {
				return false
			}
			defer answer.Body.Close()
			var h api.Health
			return json.NewDecoder(answer.Body).Decode(&h) == nil &&
				answer.StatusCode == http.StatusServiceUnavailable && strings.Contains(h.Reason, "--join")
		})
		first := settings(t, 1)
		first.Admin = addresses[1]
		ready(t, start(t, first))
		if n := <-joined; n != nil {
			ready(t, n)
			stop(t, n)
		}
	})
}

// joiningFake returns a request to join a fake cluster, whose admin API answers the nth call with
// respond(n).
func joiningFake(t *testing.T, respond func(call int64) (status int, body string)) *joining {
	t.Helper()
	var calls atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		status, body := respond(calls.Add(1))
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	t.Cleanup(s.Close)
	return &joining{
		urls: []string{s.URL}, self: api.NewMember{ID: 4, Address: "10.0.0.4:7400"},
		web: http.DefaultClient, timeout: time.Hour, pause: time.Millisecond, log: slog.New(slog.DiscardHandler),
	}
}

func TestAJoinRetriesTemporaryErrorsAndEndsAtARefusal(t *testing.T) {
	const good = `{"id":"x","groups":4}`
	j := joiningFake(t, func(call int64) (int, string) {
		return [...]int{503, 200, 200, 503, 200, 204}[call-1], [...]string{
			`{"reason":"users are not known yet"}`, `{"id":"","groups":4}`, good, "", good, "",
		}[call-1]
	})
	if cluster, err := j.run(t.Context()); err != nil || cluster.ID != "x" {
		t.Errorf("joined %q: %v", cluster.ID, err)
	}
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{401, `{"reason":"Login failed"}`, "Login failed: --default-user and its password must be"},
		{403, `{"reason":"Not administrator user"}`, "Not administrator user: --default-user"},
		{404, "no such page", "404 Not Found"},
		{200, "<html>", "not from an Understudy admin API"},
		{200, `{"id":"x","groups":4,"members":[{"id":4,"address":"10.0.0.9:7400"}]}`,
			"has a node 4 already, at 10.0.0.9:7400: choose another --node-id"},
		{200, `{"id":"x","groups":4097}`, "4097 data groups"},
	} {
		j := joiningFake(t, func(int64) (int, string) { return c.status, c.body })
		j.urls = append(j.urls, "http://"+nodetest.Addresses(t, 1)[0]) // an unreachable URL, which alone would be retried
		_, err := j.run(t.Context())
		wantError(t, err, "cannot join the cluster:", c.want, "connection refused")
	}
}

func TestAJoinEndsAtItsTimeoutOrASignalWithTheLastFailure(t *testing.T) {
	const why = "cannot reach the system group's leader"
	j := joiningFake(t, func(int64) (int, string) { return 503, `{"reason":"` + why + `"}` })
	j.timeout = 50 * time.Millisecond
	_, err := j.run(t.Context())
	wantError(t, err, "in 50ms", why)

	ctx, stop := context.WithCancel(t.Context())
	j = joiningFake(t, func(call int64) (int, string) {
		if call == 3 {
			stop()
		}
		return 503, `{"reason":"` + why + `"}`
	})
	_, err = j.run(ctx)
	wantError(t, err, "stopped before", why)
}
