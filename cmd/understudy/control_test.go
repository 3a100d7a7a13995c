package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// ctlOn runs a command on the node's socket, and expects the exit code.
func ctlOn(t *testing.T, s *server, code int, args ...string) string {
	t.Helper()
	out, got := ctlWith(t, map[string]string{"UNDERSTUDY_DATA": s.data}, args...)
	if got != code {
		t.Fatalf("%v: exit %d, want %d:\n%s", args, got, code, out)
	}
	return out
}

func receive[T any](t *testing.T, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(timeout):
		t.Fatalf("no %T has arrived", v)
	}
	return v
}

func TestStopAppClosesClientsAndKeepsTheDataUntilStartApp(t *testing.T) {
	t.Parallel()
	s := serveNode(t)
	declare(t, s.amqp, "q")
	conn, err := amqp.Dial(s.amqp)
	succeeds(t, err)
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))

	if out, code := ctlWith(t, map[string]string{"UNDERSTUDY_ADMIN_URL": s.admin}, "stop_app"); code == 0 ||
		!strings.Contains(out, "on the node's host") {
		t.Errorf("over the admin port: exit %d: %s", code, out)
	}
	ctlOn(t, s, 0, "set_vm_memory_high_watermark", "0")
	ctlOn(t, s, 0, "stop_app")
	if e := receive(t, closed); e == nil || e.Code != amqp.ConnectionForced {
		t.Errorf("the client was closed with %v, want 320", e)
	}
	if out := ctlOn(t, s, 69, "check_running"); !strings.Contains(out, "start_app") {
		t.Errorf("the error does not name the remedy: %s", out)
	}
	if _, said, code := run(t, "serve", "--data", s.data, "--amqp", "127.0.0.1:0", "--admin", "127.0.0.1:0"); code == 0 ||
		!strings.Contains(said, s.data) {
		t.Errorf("a second process on the stopped node's directory: exit %d: %s", code, said)
	}

	ctlOn(t, s, 0, "start_app")
	if !s.lines.Scan() || !strings.HasPrefix(s.lines.Text(), "ready") {
		t.Errorf("it printed %q, want a line that begins with ready", s.lines.Text())
	}
	if out := ctlOn(t, s, 0, "-s", "list_queues", "name"); out != "q\n" {
		t.Errorf("the queues are %q", out)
	}
	ctlOn(t, s, 0, "check_local_alarms") // the configured limit applies again

	ctlOn(t, s, 0, "stop_app")
	s.signal(syscall.SIGTERM)
	if s.exit() != 0 {
		t.Errorf("a stopped node fails at SIGTERM:\n%s", s.log)
	}
}

func TestCtlChecksTheNameOfAStartingNodeOnceTheNodeReportsIt(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"start_app", "await_startup", "wait missing.pid", "ping", "set_cluster_name shop"} {
		for name, want := range map[string]int{"understudy@1": 0, "understudy@2": 69} {
			var asked atomic.Int32
			starting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/api/cluster" {
					asked.Add(1)
				}
				if asked.Load() <= 2 || r.URL.Path == api.StopPath {
					w.WriteHeader(http.StatusServiceUnavailable)
					return
				}
				_ = json.NewEncoder(w).Encode(api.Cluster{Node: 1, Ready: true})
			}))
			env := map[string]string{"UNDERSTUDY_ADMIN_URL": starting.URL}
			if out, code := ctlWith(t, env, strings.Fields("-n "+name+" "+command)...); code != want {
				t.Errorf("-n %s %s: exit %d, want %d: %s", name, command, code, want, out)
			}
			starting.Close()
		}
	}
}

func TestAlarmLimitsThatAreSetAtRunTimeBlockAndUnblockPublishers(t *testing.T) {
	t.Parallel()
	s := serveNode(t)
	declare(t, s.amqp, "q")
	conn, err := amqp.Dial(s.amqp)
	succeeds(t, err)
	defer conn.Close()
	blocked := conn.NotifyBlocked(make(chan amqp.Blocking, 8))
	ch, err := conn.Channel()
	succeeds(t, err)
	succeeds(t, ch.Confirm(false))
	for _, c := range []struct{ command, raise, clear, reason string }{
		{"set_vm_memory_high_watermark", "0", "0.9", "low on memory"},
		{"set_vm_memory_high_watermark", "absolute 1MB", "absolute 64GiB", "low on memory"},
		{"set_disk_free_limit", "1000TB", "mem_relative 0", "low on disk"},
	} {
		ctlOn(t, s, 0, strings.Fields(c.command+" "+c.raise)...)
		confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{})
		succeeds(t, err)
		if b := receive(t, blocked); !b.Active || b.Reason != c.reason || confirm.Acked() {
			t.Fatalf("%s %s: %+v, confirmed: %v", c.command, c.raise, b, confirm.Acked())
		}
		ctlOn(t, s, 0, strings.Fields(c.command+" "+c.clear)...)
		receive(t, confirm.Done())
		if receive(t, blocked).Active || !confirm.Acked() {
			t.Fatalf("%s %s does not release the publisher", c.command, c.clear)
		}
	}

	for _, body := range []string{
		`{}`, `{"memory":{"bytes":0}}`, `{"memory_high":{}}`, `{"memory_high":0}`, `{"memory_high":{"bytes":-1}}`,
		`{"memory_high":{"bytes":0,"share_of_memory":0}}`, `{"memory_high":{"share_of_memory":1.1}}`,
		`{"disk_free_min":{"bytes":18446744073709551615}}`, `{"memory_high":{"bytes":0},"disk_free_min":{"share_of_memory":-1}}`,
	} {
		r, err := http.NewRequest(http.MethodPut, s.admin+"/api/node/alarm-limits", strings.NewReader(body))
		succeeds(t, err)
		r.SetBasicAuth("guest", "guest")
		response, err := http.DefaultClient.Do(r)
		succeeds(t, err)
		if _ = response.Body.Close(); response.StatusCode != http.StatusBadRequest {
			t.Errorf("%s: %s, want 400", body, response.Status)
		}
	}
	ctlOn(t, s, 0, "check_local_alarms") // no part of a refused request is in force
}
