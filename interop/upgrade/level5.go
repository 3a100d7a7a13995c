package upgrade

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// hasLevel5 reports whether the release has feature level 5: message groups, exact MQTT topics, the
// repair of single messages, older rules for quorum queues and the restore of one vhost.
func (r Release) hasLevel5() bool { return r.hasLevel4() && r.Version != "0.4.0" }

// level5Args are settings that the leader writes into the log.
var level5Args = []string{"--quorum-nack-counts", "--quorum-requeue-to-back", "--mqtt-retained-per-user-max", "1000"}

// restored is the copy of the vhost unmoved that comes from a backup.
const restored = "restored"

// longTopic does not fit into a routing key.
var longTopic = "long/" + strings.Repeat("x", 300)

// addLevel5 adds the state of feature level 5 to a vhost.
func (r Release) addLevel5(t testing.TB, n *harness.Node, vhost string) error {
	return errors.Join(
		addGroups(n, vhost),
		addResender(n, vhost),
		inVhost(n, vhost, addNacked),
		addRepairs(n, vhost),
		retain(n, vhost, longTopic, "long/deleted"),
		r.command(t, n, "retained", "delete", "--filter", "long/deleted", "--vhost", vhost),
	)
}

// useLevel5 reads the state of feature level 5.
func useLevel5(n *harness.Node, tell func(string, ...any)) error {
	for _, vhost := range []string{unmoved, moved} {
		if err := errors.Join(
			resumeGroups(n, vhost, tell),
			resend(n, vhost, sequenced(1)),
			tellLongTopic(n, vhost, tell),
			tellQueues(n, vhost, tell),
		); err != nil {
			return err
		}
	}
	return tellQueues(n, restored, tell)
}

// command runs a subcommand of the release against the node.
func (r Release) command(t testing.TB, n *harness.Node, args ...string) error {
	return programs.Run(".", r.Binary(t), append(args, "--admin-url", "http://"+n.Admin)...)
}

// restoreVhost restores a vhost from the automatic backups.
func (r Release) restoreVhost(t testing.TB, n *harness.Node) error {
	var s backupStatus
	if err := n.Get(t.Context(), "/api/backup", &s); err != nil {
		return err
	}
	return r.command(t, n, "vhosts", "restore", unmoved, "--as", restored, "--from", fmt.Sprint(s.Plan["to"]))
}

// identified returns a message whose body is its id.
func identified(id string) amqp.Publishing { return amqp.Publishing{MessageId: id, Body: []byte(id)} }

// addNacked nacks the first of two messages. By the older rules, it goes to the back of its queue.
func addNacked(ch *amqp.Channel) error {
	arguments := amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": -1}
	if _, err := ch.QueueDeclare("nacked", true, false, false, false, arguments); err != nil {
		return err
	}
	if err := errors.Join(publish(ch, "", "nacked", identified("first")), publish(ch, "", "nacked", identified("second"))); err != nil {
		return err
	}
	d, _, err := ch.Get("nacked", false)
	if err != nil {
		return err
	}
	return d.Nack(false, true)
}

// addRepairs removes and moves a queued message, and cancels and releases a delayed one.
func addRepairs(n *harness.Node, vhost string) error {
	const delaying = `{"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"fanout"}}`
	if err := sendAll(n,
		request{"PUT", "queues/" + vhost + "/repaired", `{"durable":true}`},
		request{"PUT", "queues/" + vhost + "/parked", `{"durable":true}`},
		request{"PUT", "exchanges/" + vhost + "/later", delaying},
		request{"POST", "bindings/" + vhost + "/e/later/q/repaired", `{}`},
	); err != nil {
		return err
	}
	if err := inVhost(n, vhost, publishForRepairs); err != nil {
		return err
	}
	return sendAll(n,
		request{"POST", "queued-messages/" + vhost + "/remove", `{"queue":"repaired","id":"removed"}`},
		request{"POST", "queued-messages/" + vhost + "/move", `{"queue":"repaired","id":"moved","to":"parked"}`},
		request{"POST", "delayed-messages/" + vhost + "/cancel", `{"id":"cancelled"}`},
		request{"POST", "delayed-messages/" + vhost + "/release", `{"id":"released"}`},
	)
}

func publishForRepairs(ch *amqp.Channel) (err error) {
	for _, id := range []string{"first", "removed", "moved", "last"} {
		err = errors.Join(err, publish(ch, "", "repaired", identified(id)))
	}
	for _, id := range []string{"cancelled", "released", "waiting"} {
		p := identified(id)
		p.Headers = amqp.Table{"x-delay": decade}
		err = errors.Join(err, publish(ch, "later", "", p))
	}
	return err
}

// retain publishes a retained message to each topic.
func retain(n *harness.Node, vhost string, topics ...string) error {
	d := connect(n, login(vhost, "retainer"))
	for _, topic := range topics {
		p := mqttMessage(topic, "retained")
		p.Retain = true
		d.publish(p)
	}
	return d.leave()
}

func tellLongTopic(n *harness.Node, vhost string, tell func(string, ...any)) error {
	d := connect(n, login(vhost, "reader of long topics"))
	d.subscribe(1, packets.SubOptions{Topic: "long/+", QoS: 1})
	for _, line := range d.receive(longTopic) {
		tell("mqtt %s: %s", vhost, line)
	}
	return d.leave()
}

// tellQueues records the messages in the queues of feature level 5.
func tellQueues(n *harness.Node, vhost string, tell func(string, ...any)) error {
	return inVhost(n, vhost, func(ch *amqp.Channel) error {
		for _, queue := range []string{"nacked", "repaired", "parked", "resent"} {
			bodies, err := getBodies(ch, queue)
			if err != nil {
				return err
			}
			tell("vhost %s: queue %s has %q", vhost, queue, bodies)
		}
		return tellGroups(ch, vhost, tell)
	})
}
