package upgrade

import (
	"errors"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// deduplicated are the queues that get each key once: by their exchange, their argument or a policy.
var deduplicated = []struct{ queue, exchange, arguments string }{
	{"by-exchange", "unique", `{}`},
	{"by-argument", "", `{"x-message-deduplication":true}`},
	{"by-policy", "", `{}`},
}

// addDeduplication makes an exchange and two queues remember two keys. One key has a time to live.
func addDeduplication(n *harness.Node, vhost string) error {
	requests := []request{
		{"PUT", "exchanges/" + vhost + "/unique", `{"type":"x-message-deduplication","durable":true,"arguments":{"x-cache-size":100}}`},
		{"PUT", "policies/" + vhost + "/unique", `{"pattern":"^by-policy$","definition":{"x-message-deduplication":true},"apply-to":"queues"}`},
	}
	for _, d := range deduplicated {
		requests = append(requests, request{"PUT", "queues/" + vhost + "/" + d.queue, `{"durable":true,"arguments":` + d.arguments + `}`})
	}
	requests = append(requests, request{"POST", "bindings/" + vhost + "/e/unique/q/by-exchange", `{}`})
	if err := sendAll(n, requests...); err != nil {
		return err
	}
	return inVhost(n, vhost, func(ch *amqp.Channel) error { return publishKeys(ch, "before", "lasting", "expiring") })
}

// publishKeys publishes a message with each key towards each deduplicated queue.
func publishKeys(ch *amqp.Channel, text string, keys ...string) (err error) {
	for _, key := range keys {
		p := amqp.Publishing{Headers: amqp.Table{"x-deduplication-header": key}, Body: []byte(key + " " + text)}
		if key == "expiring" {
			p.Headers["x-cache-ttl"] = decade
		}
		for _, d := range deduplicated {
			err = errors.Join(err, publish(ch, d.exchange, d.queue, p))
		}
	}
	return err
}

// useDeduplication publishes the stored keys again and a new one, and reads the queues.
func useDeduplication(n *harness.Node, vhost string, tell func(string, ...any)) error {
	return inVhost(n, vhost, func(ch *amqp.Channel) error {
		if err := publishKeys(ch, "after", "lasting", "expiring", "new"); err != nil {
			return err
		}
		for _, d := range deduplicated {
			bodies, err := getBodies(ch, d.queue)
			if err != nil {
				return err
			}
			tell("vhost %s: queue %s has %q", vhost, d.queue, bodies)
		}
		return nil
	})
}
