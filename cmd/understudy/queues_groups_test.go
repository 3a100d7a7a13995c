package main

import (
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loopback"
)

func TestMessageGroupsAreShownAndRestored(t *testing.T) {
	t.Parallel()
	s := serveNode(t)
	at := " --admin-url " + s.admin
	wantSuccess(t, `queues add q --arguments {"x-message-group-key":"routing-key"}`+at, "")
	conn, err := amqp.Dial(s.amqp)
	succeeds(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	succeeds(t, err)
	succeeds(t, ch.QueueBind("q", "", "amq.fanout", false, nil))
	succeeds(t, ch.Qos(1, 0, false))
	long := strings.Repeat("k", 100)
	for _, key := range []string{"a\x1b", "a\x1b", "a\x1b", "\xff", long} {
		succeeds(t, ch.Publish("amq.fanout", key, false, false, amqp.Publishing{}))
	}
	_, err = ch.Consume("q", "worker", false, false, false, false, nil)
	succeeds(t, err)

	for _, want := range []string{
		"message-groups 3 held-groups 1 ready-without-key 0 Largest message groups: KEY READY",
		"base64:/w== 1 0 0 - - - - -",
		long[:48] + "... (100 bytes) 1 0 0",
		"Longest-blocked message groups: KEY READY UNACKED RETRYING BLOCKED-SINCE USER CONSUMER CHANNEL SESSION a. 2 1 0 2",
		"guest worker 127.0.0.1:",
	} {
		wantSuccess(t, "queues show q"+at, want)
	}
	wantSuccess(t, "queues show q --json"+at, `"held":1,"keyless":0,"largest":[{"key":"a\u001b"`)

	wantSuccess(t, "users add watcher secret monitoring"+at, "")
	wantSuccess(t, "permissions set watcher ^$ ^$ ^$"+at, "")
	wantSuccess(t, "queues show q --user watcher:secret"+at, "ready-without-key 0 The message groups are not listed: 403")
	wantSuccess(t, "queues show q --json --user watcher:secret"+at, `"keyless":0,"error":"403`)

	succeeds(t, ch.Close())
	backups, data := t.TempDir(), filepath.Join(t.TempDir(), "d")
	wantSuccess(t, "backup run --to "+backups+at, "")
	wantSuccess(t, "vhosts restore / --as restored --from "+backups+at, "is restored")
	const groups = "SESSION a. 3 0 0 - "
	wantSuccess(t, "queues show q --vhost restored"+at, groups)
	wantSuccess(t, "backup set --to "+t.TempDir()+at, "")
	if _, text, code := run(t, strings.Fields("vhosts restore restored --replace"+at)...); code != 2 || !strings.Contains(text, "--yes") {
		t.Errorf("an unconfirmed replacement ends with %d: %s", code, text)
	}
	wantSuccess(t, "vhosts restore / --replace --dry-run"+at, "its messages (5 now)")
	wantSuccess(t, "vhosts restore / --replace --yes"+at, "Vhost '/' is restored")
	wantSuccess(t, "queues show q"+at, groups)
	peer := loopback.Addresses(t, 1)[0]
	wantSuccess(t, "restore --from "+backups+" --data "+data+" --peer "+peer, "")
	wantSuccess(t, "queues show q --admin-url "+serveNode(t, "--data", data, "--peer", peer).admin, groups)
}
