package amqp_test

import (
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/internal/limits"
)

func TestConnectionLimitsAreReportedWhenReached(t *testing.T) {
	for limit, lower := range map[*limits.Limit]func(*amqp.Options){
		limits.Connections: func(o *amqp.Options) { o.ConnectionsMax = func() int { return 2 } },
		limits.Handshakes:  func(o *amqp.Options) { o.HandshakesMax = 2 },
	} {
		var tally limits.Tally
		_, _, address := serve(t, func(o *amqp.Options) {
			o.Logger = tally.Recording(slog.New(slog.DiscardHandler))
			lower(o)
		})
		for range 3 {
			c, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			_, _ = c.Write([]byte("A")) // the server may have closed the connection
		}
		for end := time.Now().Add(time.Minute); len(tally.Reached()) == 0 && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		if got := tally.Reached(); len(got) != 1 || !strings.Contains(got[limit].Subject, address) {
			t.Errorf("%s: reached %v", limit.Name, got)
		}
	}
}
