package simulation

import (
	"context"
	"net"
	"net/http"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// One client waits while the proxy asks other nodes for the fragments' loads on behalf of another.
func TestClientsConnectToAFragmentedVhostThroughAProxyAtOnce(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(1)(w)
		proxy := w.Sites[0].AddJoiner()
		proxy.Config.Role = config.RoleProxy
		proxy.Start()
		w.AwaitReady()
		w.Await("the vhost is created", func() error {
			return w.Operator.Call(proxy, http.MethodPut, "/api/vhosts/wide", map[string]int{"fragments": 2}, nil)
		})
		dial := func(network, address string) (net.Conn, error) {
			return w.Clients.DialContext(context.Background(), network, address)
		}
		var clients sync.WaitGroup
		for range 3 {
			clients.Go(func() {
				conn, err := amqp.DialConfig(proxy.AMQPURL()+"wide", amqp.Config{Dial: dial})
				if err == nil {
					err = conn.Close()
				}
				if err != nil {
					w.Errorf("connect and close: %v", err)
				}
			})
		}
		clients.Wait()
	})
}
