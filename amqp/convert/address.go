package convert

import (
	"net/url"
	"strings"
)

const queuesPrefix = "/queues/"

// Queue returns the AMQP 1.0 address of a queue.
func Queue(name string) string { return queuesPrefix + url.PathEscape(name) }

// queueOf returns the queue name in a /queues/ address. It returns any other address unchanged.
func queueOf(address string) string {
	if name, ok := strings.CutPrefix(address, queuesPrefix); ok {
		if name, err := url.PathUnescape(name); err == nil {
			return name
		}
	}
	return address
}
