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

func TestResentPublishesWaitForAFreeChannel(t *testing.T) {
	for _, promotes := range []bool{true, false} {
		withSite(t, func(s *site) {
			nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
			limit := func(n string) {
				nodetest.Call(s.T, s.n, "PUT", "/api/user-limits/ann/max-channels", `{"value":`+n+`}`, 204)
			}
			if promotes {
				s.addStandby(false)
				s.bystander().declare("q")
				s.loseTail(func() {
					a := s.applicationAt("ann:secret@"+s.address, nil)
					a.publish("q", 0, 3)
					s.must(a.conn.Close())
				}, func() { limit("0") })
			} else {
				s.outliveSession("ann:secret", func(a *application) { a.publish("q", 0, 3) }, func() { limit("0") })
			}
			time.Sleep(time.Minute)
			s.wantLog("wait for a free channel")
			limit("1")
			time.Sleep(2 * time.Minute)
			s.wantNumbers("q", 0, 3)
			s.must(s.sidecar.Shutdown(s.soon()))
		})
	}
}
