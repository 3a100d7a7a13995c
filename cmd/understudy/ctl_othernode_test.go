package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
)

func TestCtlChecksAnotherNodeWithItsCookieAndChangesNothingThere(t *testing.T) {
	t.Parallel()
	conf := filepath.Join(t.TempDir(), "rabbitmq.conf")
	succeeds(t, os.WriteFile(conf, []byte("password_hashing_module = rabbit_password_hashing_sha512\n"), 0o600))
	_, port, _ := net.SplitHostPort(loopback.Addresses(t, 1)[0])
	s := serveNode(t, "--config", conf, "--peer", "127.0.0.2:"+port, "--peer-secret", "right")
	for line, want := range map[string]int{
		"ping": 0, "status": 0, "cluster_status": 0, "await_startup": 0, "check_running": 0, "check_local_alarms": 0,
		"check_if_new_quorum_queue_replicas_have_finished_initial_sync": 0, "check_for_quorum_queues_without_an_elected_leader": 0,
		"check_port_listener 1": 69, "ping --erlang-cookie wrong": 69, "add_vhost x": 69, "list_users": 69,
	} {
		env := map[string]string{"RABBITMQ_ERLANG_COOKIE": "right", "RABBITMQ_DIST_PORT": port, "UNDERSTUDY_DATA": t.TempDir()}
		if text, code := ctlWith(t, env, strings.Fields("-n rabbit@127.0.0.2 "+line)...); code != want {
			t.Errorf("%s exits with %d, want %d: %s", line, code, want, text)
		}
	}
	if text, _ := ctlWith(t, nil, "--data", s.data, "export_definitions", "-"); !strings.Contains(text, "rabbit_password_hashing_sha512") {
		t.Errorf("the first user does not have the configured hash: %s", text)
	}
}

func TestCtlWithoutALocalNodeSaysWhereToChangeAnotherNode(t *testing.T) {
	t.Parallel()
	env := map[string]string{"UNDERSTUDY_DATA": t.TempDir()}
	for _, line := range []string{"stop_app", "reset", "join_cluster rabbit@127.0.0.3", "start_app", "add_vhost x", "stop --idempotent"} {
		text, code := ctlWith(t, env, strings.Fields("-n rabbit@127.0.0.2 "+line)...)
		if code != 69 || !strings.Contains(text, "run the command on that host") {
			t.Errorf("%s exits with %d: %s", line, code, text)
		}
	}
}

func TestCtlKnowsItsOwnNodeByTheNameInTheVariables(t *testing.T) {
	t.Parallel()
	s := serveNode(t)
	host, err := os.Hostname()
	succeeds(t, err)
	host, _, _ = strings.Cut(host, ".")
	for _, x := range []struct{ variable, value, name string }{
		{"RABBITMQ_NODENAME", "first", "first"},
		{"RABBITMQ_NODENAME", "first", "first@" + host},
		{"RABBITMQ_NODE_NAME", "first@localhost", "first@localhost"},
	} {
		env := map[string]string{"UNDERSTUDY_DATA": s.data, x.variable: x.value}
		if text, code := ctlWith(t, env, "-n", x.name, "list_users"); code != 0 {
			t.Errorf("%+v: exits with %d: %s", x, code, text)
		}
	}
}
