package upgrade

import (
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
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
	return inSession(n, vhost, "resender", func(ch *amqp.Channel) error { return publishAll(ch, remembered(1)) })
}

// resend resumes the session, and publishes the repeated messages, followed by new ones.
func resend(n *harness.Node, vhost string, repeated ...amqp.Publishing) error {
	return inSession(n, vhost, "resender", func(ch *amqp.Channel) error {
		return errors.Join(publishAll(ch, repeated), publishAll(ch, remembered(2)))
	})
}

// remembered returns a message with each kind of deduplication key.
func remembered(number int) []amqp.Publishing {
	return []amqp.Publishing{
		identified(fmt.Sprint("message id ", number)),
		{Headers: amqp.Table{"x-dedup-id": fmt.Sprint(number)}, Body: fmt.Append(nil, "header ", number)},
		sequenced(number),
	}
}

// sequenced returns a message with the only kind of key that does not expire in stored data.
func sequenced(number int) amqp.Publishing {
	headers := amqp.Table{"x-pub-name": "counter", "x-pub-seq": int64(number)}
	return amqp.Publishing{Headers: headers, Body: fmt.Append(nil, "sequence ", number)}
}

func publishAll(ch *amqp.Channel, messages []amqp.Publishing) (err error) {
	for _, p := range messages {
		err = errors.Join(err, publish(ch, "", "resent", p))
	}
	return err
}
