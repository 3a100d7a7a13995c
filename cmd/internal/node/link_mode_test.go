package node

import (
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

const (
	setClusterMode = `PUT /api/global-parameters/replication-mode {"value":{"link-confirm":"sync"}}`
	syncPolicy     = ` {"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync"}}`
	asyncPolicy    = ` {"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"async"}}`
)

// change sends requests of the form "METHOD PATH BODY".
func change(t *testing.T, n *Node, requests ...string) {
	t.Helper()
	changeOr(t, n, "", requests...)
}

// changeOr also accepts the errors with a text, unless that is "".
func changeOr(t *testing.T, n *Node, accepted string, requests ...string) {
	t.Helper()
	for _, r := range requests {
		parts := strings.Fields(r)
		status, text := nodetest.Request(t, n, "guest:guest", parts[0], parts[1], parts[2])
		if status >= 300 && (accepted == "" || !strings.Contains(text, accepted)) {
			t.Fatalf("%s: %d %s", r, status, text)
		}
	}
}

// publishTo returns a channel that is closed when a message to a new queue of a vhost is confirmed.
func publishTo(t *testing.T, n *Node, vhost string) <-chan struct{} {
	confirmed := make(chan struct{})
	go func() {
		c, err := nodetest.DialVhost(n, vhost)
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		ch, err := c.Channel()
		if err != nil || ch.Confirm(false) != nil {
			return
		}
		_, _ = ch.QueueDeclare("orders", true, false, false, false, nil) // the publish would fail too
		if confirm, err := ch.PublishWithDeferredConfirm("", "orders", false, false, amqp.Publishing{}); err == nil && confirm.Wait() {
			close(confirmed)
		}
	}()
	return confirmed
}

func closesSoon(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-time.After(8 * time.Second):
		return false
	}
}

// Each vhost comes about while the standby is away, except that only a running standby can be told of a weaker mode.
func TestTheClustersModeCoversEveryVhost(t *testing.T) {
	const create = "PUT /api/vhosts/shop {}"
	const tracing = `PUT /api/policies/shop/t {"pattern":".*","apply-to":"vhost","priority":1,"definition":{"trace":"off"}}`
	for name, requests := range map[string][]string{
		"new":                    {create},
		"fragmented":             {`PUT /api/vhosts/shop {"fragments":2}`},
		"in a new group":         {`POST /api/groups {"total":3}`, "PUT /api/vhosts/other {}", create},
		"with a repeated policy": {create, "PUT /api/policies/shop/p" + syncPolicy, "PUT /api/policies/shop/p" + syncPolicy},
		"with a repeated mode":   {create, setClusterMode},
		"after a restart":        {create, tracing},
		"overridden":             {create, "PUT /api/policies/shop/p" + asyncPolicy},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				from, to := pair(t)
				from.ReplicationMode = ""
				n, standby := start(t, from), start(t, to)
				ready(t, n, standby)
				change(t, n, setClusterMode)
				if name == "overridden" {
					change(t, n, requests...)
				}
				time.Sleep(3 * time.Second)
				nodetest.Stop(t, standby)
				time.Sleep(3 * time.Second)
				changeOr(t, n, "the change was made on this site", requests...)
				if name == "after a restart" {
					nodetest.Stop(t, n)
					n = start(t, from)
					ready(t, n)
				}
				if home, _ := n.VhostHome("shop"); name == "in a new group" && home.Group != 3 {
					t.Fatalf("the vhost is in group %d", home.Group)
				}
				confirmed := publishTo(t, n, "shop")
				alone := closesSoon(confirmed)
				modes := n.site.Modes(t.Context())
				if alone != (name == "overridden") || alone != (modes[len(modes)-1].InForce == "async") {
					t.Errorf("confirmed without the standby: %v; the modes: %+v", alone, modes)
				}
				ready(t, start(t, to))
				if !closesSoon(confirmed) {
					t.Error("no confirm after the standby's return")
				}
			})
		})
	}
}

func TestVhostsThatAPolicyOnlySeemsToCoverAreAProblemUntilTheClusterHasAMode(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		from.ReplicationMode = ""
		from.LinkFenceTokenFile = "" // a standby that may only read leaves the cluster without a mode
		n, standby := start(t, from), start(t, to)
		ready(t, n, standby)
		change(t, n, "PUT /api/vhosts/shop {}", "PUT /api/vhosts/logs {}",
			"PUT /api/policies/logs/p"+asyncPolicy, "PUT /api/policies/%2F/p"+syncPolicy)
		reported := func() bool {
			_, text := nodetest.Request(t, n, "guest:guest", "GET", "/api/problems", "")
			return strings.Contains(text, "asynchronous in vhost 'shop'")
		}
		eventually(t, "the problem names the vhost", reported)
		change(t, n, setClusterMode)
		eventually(t, "the problem ends", func() bool { return !reported() })
	})
}
