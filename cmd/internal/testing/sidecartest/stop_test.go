package sidecartest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// drain stops the sidecar as SIGTERM does.
func (s *site) drain() <-chan error {
	result := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(s.Context(), 20*time.Second)
		defer cancel()
		result <- s.sidecar.Drain(ctx)
	}()
	return result
}

func TestADrainLetsAWorkerFinish(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("jobs", "results")
		a.publish("jobs", 0, 1)
		job := a.take("jobs")
		s.addFragmentedVhost()
		forwarded := s.application10In(fragmented).socket
		began, stopped := time.Now(), s.drain()
		time.Sleep(4 * time.Second)
		second := s.application()
		second.publish("results", 0, 1)
		s.must(job.Ack(false))
		s.must(second.conn.Close())
		s.must(a.conn.Close())
		time.Sleep(3 * time.Second)
		if len(stopped) > 0 || s.sidecar.Stats().Unprotected != 1 {
			s.Error("the forwarded connection was cut off")
		}
		_ = forwarded.Close()
		if err := <-stopped; err != nil || time.Since(began) > 8*time.Second {
			s.Errorf("the drain returned %v after %v", err, time.Since(began))
		}
		s.wantNumbers("jobs", 0, 0)
		s.wantNumbers("results", 0, 1)
	})
}

func TestADrainClosesTheLastConnectionsInTime(t *testing.T) {
	withSite(t, func(s *site) {
		a, stalled := s.application(), s.unread()
		stalled.send(1, &wire.BasicConsume{Queue: "q", NoAck: true})
		stalled.flush()
		stopped := s.drain()
		time.Sleep(14 * time.Second)
		a.publish("q", 0, 5)
		a.wantClosed(320, "stopping")
		s.must(<-stopped)
		s.wantFresh("q", 0, 5)
	})
}

func TestADrainWaitsForTheStandby(t *testing.T) {
	for _, promoted := range []bool{true, false} {
		withSite(t, func(s *site) {
			s.addStandby(false)
			a := s.application().declare("q")
			var stopped <-chan error
			job := func() {
				a.publish("q", 0, 20)
				s.must(a.conn.Close())
				stopped = s.drain()
			}
			if promoted {
				s.loseTail(job, func() {})
				s.must(<-stopped)
				s.wantNumbers("q", 0, 20)
				return
			}
			nodetest.Stop(s.T, s.standby)
			job()
			if err := <-stopped; err == nil || !strings.Contains(err.Error(), "20 publishes that its standby may lack") {
				s.Errorf("the drain returned %v", err)
			}
		})
	}
}
