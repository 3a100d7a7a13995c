package management_test

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
)

func TestAVhostIsMadeUsedAndDeleted(t *testing.T) {
	c := settings(t, 1)
	n := start(t, c)
	ready(t, n)
	for _, name := range []string{"plain", `a/b "quoted" ä`, strings.Repeat("ü", 127) + "x", "..", "100%"} {
		if _, err := dialVhost(n, name); err == nil {
			t.Errorf("%q is there before it was made", name)
		}
		adminCall(t, n, "PUT", vhostPath(name), `{"description":"d","tags":["x","y"]}`, 201)
		adminCall(t, n, "PUT", vhostPath(name), `{"tags":"z"}`, 204)
		send(t, inVhost(t, n, name), "q", name)
		if got := take(t, inVhost(t, n, name), "q"); got != name {
			t.Errorf("%q holds %q", name, got)
		}
		if v := vhostOf(t, n, name); v.Name != name || v.Description != "d" || len(v.Tags) != 1 || v.ClusterState[n.Name()] != "running" {
			t.Errorf("%q is listed as %+v", name, v)
		}
		adminCall(t, n, "GET", vhostPath(name)+"/permissions", "", 200)
		adminCall(t, n, "GET", "/api/queues/"+url.PathEscape(name)+"/q", "", 200)
	}
	for name, body := range map[string]string{
		strings.Repeat("x", 256): "",
		"a\x00b":                 "",
		"\xff":                   "",
		"s":                      `{"default_queue_type":"mqtt"}`,
	} {
		adminCall(t, n, "PUT", vhostPath(name), body, 400)
	}
	first := vhostOf(t, n, "plain")
	client := inVhost(t, n, "plain")
	send(t, client, "q", "gone")
	closed := client.NotifyClose(make(chan *amqp.Error, 1))
	adminCall(t, n, "DELETE", vhostPath("plain"), "", 204)
	wantClosed(t, closed, "CONNECTION_FORCED - vhost 'plain' is deleted")
	adminCall(t, n, "DELETE", vhostPath("plain"), "", 404)
	adminCall(t, n, "GET", vhostPath("plain"), "", 404)
	_, err := dialVhost(n, "plain")
	wantReply(t, "open", err, 530, "NOT_ALLOWED - vhost plain not found")

	newUser(t, n, "other", ".*", ".*", ".*")
	adminCall(t, n, "PUT", vhostPath("plain"), "", 201)
	if v := vhostOf(t, n, "plain"); v.ID == first.ID || v.Description != "" {
		t.Errorf("made anew it is %+v, was %+v", v, first)
	}
	if _, err := inspect(inVhost(t, n, "plain"), "q"); err == nil {
		t.Error("made anew it has the old queue")
	}
	record, err := os.ReadFile(filepath.Join(c.Data, audit.Name))
	for _, want := range []string{`"event":"vhost_put"`, `"event":"vhost_deleted"`} {
		if err != nil || !strings.Contains(string(record), want) {
			t.Errorf("the audit record lacks %s (%v)", want, err)
		}
	}
}

// inspect declares a queue passively.
func inspect(c *amqp.Connection, queue string) (amqp.Queue, error) {
	ch, err := c.Channel()
	if err != nil {
		return amqp.Queue{}, err
	}
	return ch.QueueDeclarePassive(queue, true, false, false, false, nil)
}

func TestADeletedVhostTakesItsPermissionsAlong(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	adminCall(t, n, "PUT", vhostPath("v"), "", 201)
	newUser(t, n, "app", ".*", ".*", ".*")
	adminCall(t, n, "PUT", "/api/permissions/v/app", `{"configure":".*","write":".*","read":".*"}`, 201)
	adminCall(t, n, "PUT", "/api/topic-permissions/v/app", `{"exchange":"amq.topic","write":".*","read":".*"}`, 201)
	adminCall(t, n, "DELETE", vhostPath("v"), "", 204)
	adminCall(t, n, "PUT", vhostPath("v"), "", 201)
	for _, path := range []string{"/api/permissions", "/api/topic-permissions"} {
		if _, body := ask(t, n, path); strings.Contains(body, `"user":"app","vhost":"v"`) {
			t.Errorf("%s still has %s", path, body)
		}
	}
	adminCall(t, n, "PUT", "/api/permissions/none/app", `{"configure":"","write":"","read":""}`, 404)
}

func TestTheFirstVhostMayBeDeletedPermanently(t *testing.T) {
	c := settings(t, 1)
	n := start(t, c)
	ready(t, n)
	adminCall(t, n, "DELETE", vhostPath("/"), "", 204)
	stop(t, n)
	n = start(t, c)
	ready(t, n)
	adminCall(t, n, "GET", vhostPath("/"), "", 404)
}

func TestVhostsSpreadOverTheGroups(t *testing.T) {
	n := start(t, settings(t, 1)) // "/" is in group 1
	ready(t, n)
	for i, want := range []uint64{2, 1, 2} {
		name := fmt.Sprint("v", i)
		adminCall(t, n, "PUT", vhostPath(name), "", 201)
		if v := vhostOf(t, n, name); v.Group != want {
			t.Errorf("%s is in group %d, want %d", name, v.Group, want)
		}
	}
}

func TestEveryNodeKnowsOfAVhostAndAnyNodeDeletesIt(t *testing.T) {
	t.Parallel()
	both := []config.Config{settings(t, 1), settings(t, 2)}
	var nodes []*node.Node
	for _, c := range both {
		c.Cluster = fmt.Sprintf("1=%s,2=%s", both[0].Peer, both[1].Peer)
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	adminCall(t, nodes[0], "PUT", vhostPath("v"), "", 201)
	var client *amqp.Connection
	eventually(t, "node 2 serves it", func() (ok bool) {
		c, err := dialVhost(nodes[1], "v")
		client = c
		return err == nil
	})
	closed := client.NotifyClose(make(chan *amqp.Error, 1))
	adminCall(t, nodes[0], "DELETE", vhostPath("v"), "", 204)
	wantClosed(t, closed, "vhost 'v' is deleted")
	eventually(t, "node 2 knows that it is gone", func() bool {
		status, _ := ask(t, nodes[1], vhostPath("v"))
		return status == 404
	})
	adminCall(t, nodes[1], "PUT", vhostPath("v"), "", 201)
	inVhost(t, nodes[1], "v")
}
