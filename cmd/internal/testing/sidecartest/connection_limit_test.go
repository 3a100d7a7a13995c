package sidecartest

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestThePublishesOfAClosedConnectionWaitForAConnectionLimit(t *testing.T) {
	for _, path := range []string{"/api/user-limits/guest/max-connections", "/api/vhost-limits/%2f/max-connections"} {
		for _, seesPromotion := range []bool{false, true} {
			withSite(t, func(s *site) {
				s.addStandby(false)
				s.startSidecar(sidecar.Options{OutageTimeout: 20 * time.Second})
				if seesPromotion {
					s.application()
				}
				time.Sleep(time.Second)
				s.loseTail(func() {
					a := s.application().declare("q")
					a.publish("q", 0, 3)
					s.must(a.conn.Close())
				}, func() { nodetest.Call(s.T, s.n, "PUT", path, `{"value":0}`, 204) })
				time.Sleep(time.Minute)
				nodetest.Call(s.T, s.n, "DELETE", path, "", 204)
				time.Sleep(70 * time.Second)
				s.wantNumbers("q", 0, 3)
			})
		}
	}
}
