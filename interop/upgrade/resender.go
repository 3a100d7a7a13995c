package upgrade

import (
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

// inSession calls f with channel 1 of a named session, which outlasts the connection and
// deduplicates by message id.
func inSession(n *harness.Node, vhost, id string, f func(*amqp.Channel) error) error {
	conn, err := amqp.DialConfig(n.URL(), amqp.Config{Vhost: vhost, Properties: amqp.Table{
		"x-session-id": id, "x-session-expiry": int64(86400), "x-session-on-close": "keep", "x-session-dedup": "message-id",
	}})
	if err != nil {
		return fmt.Errorf("session %s in vhost %s: %w", id, vhost, err)
	}
	ch, err := conn.Channel()
	if err == nil {
		err = f(ch)
	}
	if err := errors.Join(err, conn.Close()); err != nil {
		return fmt.Errorf("session %s in vhost %s: %w", id, vhost, err)
	}
	return nil
}

// addResender leaves a session that remembers a message by each kind of key.
func addResender(n *harness.Node, vhost string) error {
	if err := sendAll(n, request{"PUT", "queues/" + vhost + "/resent", `{"durable":true}`}); err != nil {
		return err
	}
	return inSession(n, vhost, "resender", func(ch *amqp.Channel) error { return publishRemembered(ch, 1) })
}

// resend resumes the session, and publishes its messages again, followed by new ones.
func resend(n *harness.Node, vhost string) error {
	return inSession(n, vhost, "resender", func(ch *amqp.Channel) error {
		return errors.Join(publishRemembered(ch, 1), publishRemembered(ch, 2))
	})
}

func publishRemembered(ch *amqp.Channel, number int) (err error) {
	for _, p := range []amqp.Publishing{
		identified(fmt.Sprint("message id ", number)),
		{Headers: amqp.Table{"x-dedup-id": fmt.Sprint(number)}, Body: fmt.Append(nil, "header ", number)},
		{Headers: amqp.Table{"x-pub-name": "counter", "x-pub-seq": int64(number)}, Body: fmt.Append(nil, "sequence ", number)},
	} {
		err = errors.Join(err, publish(ch, "", "resent", p))
	}
	return err
}
