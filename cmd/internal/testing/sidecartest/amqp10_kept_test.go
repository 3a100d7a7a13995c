package sidecartest

import (
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestAKeptLinkNeedsNoLoginOfItsOwn(t *testing.T) {
	type request struct{ path, body string }
	for name, r := range map[string]request{
		"a new password":     {"/api/users/ann", `{"password":"another","tags":""}`},
		"a connection limit": {"/api/user-limits/ann/max-connections", `{"value":1}`},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
				s.bystander().declare("jobs").publish("jobs", 0, 2)
				a := s.application10On(s.connect(s.address), loginOf("ann", "secret"))
				nodetest.Call(s.T, s.n, "PUT", r.path, r.body, 204)
				time.Sleep(time.Second)
				jobs := a.receiver("jobs", amqp10.ReceiverOptions{SourceExpiryTimeout: 60})
				job := jobs.next(0)
				s.restart()
				jobs.accept(job)
				jobs.next(1)
				if _, err := amqp10.NewConn(s.soon(), s.connect(s.address), new(loginOf("ann", "secret"))); err == nil {
					s.Error("a second connection was accepted")
				}
			})
		})
	}
}
