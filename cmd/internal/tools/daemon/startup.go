package daemon

import (
	"fmt"
	"net"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// logStartup reports that the node serves clients. It uses RabbitMQ's words, because Testcontainers
// and scripts wait for them. In RabbitMQ's place it prints to standard output, as RabbitMQ's image
// does.
func logStartup(o node.Options, listeners []api.Listener) {
	const complete = "Server startup complete; the node is ready"
	if !o.Config.RabbitMQConfig {
		o.Logger.Info(complete)
		return
	}
	kinds := map[string]string{
		"amqp": "TCP", "amqp/ssl": "TLS (SSL)",
		"mqtt": "MQTT TCP", "mqtt/ssl": "MQTT TLS",
		"stomp": "STOMP TCP", "stomp/ssl": "STOMP TLS",
	}
	for _, l := range listeners {
		if kind, ok := kinds[l.Protocol]; ok {
			fmt.Println("started", kind, "listener on", net.JoinHostPort(l.IPAddress, strconv.Itoa(l.Port)))
		}
	}
	fmt.Println(complete)
}
