package sidecartest

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestAStrangersRefusalDiscardsNoPublish(t *testing.T) {
	withSite(t, func(s *site) {
		nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
		a := s.applicationAt("ann:secret@"+s.address, nil).declare("q")
		nodetest.Stop(s.T, s.n)
		a.publish("q", 0, 3)
		settings := nodetest.Settings(s.T, 1)
		settings.AMQP = s.settings.AMQP
		stranger := s.start(settings)
		a.wantClosed(320, "another deployment")
		time.Sleep(time.Minute)
		nodetest.Stop(s.T, stranger)
		s.n = s.start(s.settings)
		time.Sleep(20 * time.Second)
		s.wantNumbers("q", 0, 3)
		if stats := s.sidecar.Stats(); stats.Discarded != 0 || stats.BufferedBytes != 0 {
			s.Errorf("%+v", stats)
		}
	})
}
