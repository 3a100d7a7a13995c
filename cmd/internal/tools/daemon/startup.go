package daemon

import (
	"fmt"
	"net"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// logStartup reports that the node serves clients. It uses RabbitMQ's words, because Testcontainers
// and scripts wait for them.
func logStartup(o node.Options, listeners []api.Listener) {
	report := func(line string) { o.Logger.Info(line) }
	if o.Config.RabbitMQConfig { // RabbitMQ's image logs to standard output, and some scripts read only that
		report = func(line string) { fmt.Println(line) }
	}
	kinds := map[string]string{"amqp": "TCP", "amqp/ssl": "TLS (SSL)"}
	for _, l := range listeners {
		if kind, ok := kinds[l.Protocol]; ok {
			report("started " + kind + " listener on " + net.JoinHostPort(l.IPAddress, strconv.Itoa(l.Port)))
		}
	}
	report(fmt.Sprintf("Server startup complete; %d plugins started.", len(api.BuiltInPlugins)))
}
