package platform_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

func TestConnectionsAndDialsEndWithTheirScope(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		network := simnet.New(time.Millisecond)
		l, err := network.Host("server").Listen("tcp", ":1")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		scope, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		client := network.Host("client")
		host := platform.Host{Network: client}.Until(scope)
		if _, err := host.DialContext(t.Context(), "tcp", "server:1"); err != nil {
			t.Fatal(err)
		}
		network.Cut("client", "server")
		began := time.Now()
		if _, err := host.DialContext(t.Context(), "tcp", "server:1"); err == nil || time.Since(began) > time.Second {
			t.Errorf("a pending dial ends after %v with the error %v", time.Since(began), err)
		}
		synctest.Wait()
		if open := client.Sockets(); len(open) > 0 {
			t.Errorf("still open: %v", open)
		}
	})
}
