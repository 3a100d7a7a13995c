package sidecartest

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// withIdleApplications runs a test once some connections have been idle for long. Their heartbeat is 10 seconds.
func withIdleApplications(t *testing.T, count int, test func(*site, []*application)) {
	withSite(t, func(s *site) {
		var idle []*application
		for i := range count {
			idle = append(idle, s.application().declare(fmt.Sprint("queue-", i)))
			time.Sleep(37 * time.Millisecond)
		}
		time.Sleep(20 * time.Second)
		test(s, idle)
	})
}

// heartbeatsIn returns the number of the node's heartbeats on each open link during a time.
func (s *site) heartbeatsIn(period time.Duration) map[*link]int {
	counts := map[*link]int{}
	s.relay.set(func(l *link, f *wire.Frame, up bool) verdict {
		if l.open && !up && f.Type == wire.FrameHeartbeat {
			counts[l]++
		}
		return pass
	})
	time.Sleep(period)
	s.relay.set(nil)
	return counts
}

// silence discards all frames of some links.
func (s *site) silence(links map[*link]int) {
	s.relay.set(func(l *link, _ *wire.Frame, _ bool) verdict {
		if links[l] > 0 {
			return discard
		}
		return pass
	})
}

func (s *site) wantResumes(want int) {
	s.Helper()
	if got := s.sidecar.Stats().Resumes; got != uint64(want) {
		s.Fatalf("%d resumes, want %d", got, want)
	}
}

func TestOnlyOneIdleConnectionGetsAFrameEverySecond(t *testing.T) {
	withIdleApplications(t, 6, func(s *site, idle []*application) {
		for len(idle) > 0 { // the frequent link closes at some point, and another must replace it in time
			links, total := s.heartbeatsIn(20*time.Second), 0
			for _, count := range links {
				total += count
			}
			if want := 20 + 4*(len(idle)-1); len(links) != len(idle) || total < want-1 || total > want+1 {
				s.Errorf("%d links got %d heartbeats, want %d for %d connections", len(links), total, want, len(idle))
			}
			s.must(idle[len(idle)-1].conn.Close())
			idle = idle[:len(idle)-1]
			time.Sleep(15 * time.Second)
		}
		s.wantResumes(0)
	})
}

func TestIdleConnectionsLeaveASilentNodeAsSoonAsBusyOnes(t *testing.T) {
	for _, count := range []int{1, 2, 10} {
		withIdleApplications(t, count, func(s *site, idle []*application) {
			s.silence(s.heartbeatsIn(6 * time.Second))
			time.Sleep(2200 * time.Millisecond)
			s.wantResumes(count)
			for _, a := range idle {
				a.wantOpen()
			}
		})
	}
}

func TestAnIdleConnectionNoticesThatOnlyItsOwnPathIsBroken(t *testing.T) {
	withIdleApplications(t, 2, func(s *site, idle []*application) {
		for _, a := range idle {
			s.must(a.lock(fmt.Sprintf("%p", a)))
			s.must(a.Confirm(false))
		}
		quietLink := func() map[*link]int {
			time.Sleep(15 * time.Second)
			links := s.heartbeatsIn(10 * time.Second)
			for l, count := range links {
				if count > 3 {
					delete(links, l)
				}
			}
			return links
		}
		s.silence(quietLink())
		time.Sleep(7200 * time.Millisecond)
		s.wantResumes(1)

		s.silence(quietLink())
		began := time.Now()
		for _, a := range idle {
			a.publish("queue-0", 0, 1)
		}
		if took := time.Since(began); took > 2200*time.Millisecond {
			s.Errorf("a publish took %v", took)
		}
		s.wantResumes(2)
	})
}

func TestInputEndsTheQuiet(t *testing.T) {
	withIdleApplications(t, 5, func(s *site, idle []*application) {
		for _, a := range idle {
			a.publish("queue-0", 0, 1)
		}
		for _, count := range s.heartbeatsIn(5 * time.Second) {
			if count < 4 {
				s.Errorf("a link got only %d heartbeats", count)
			}
		}
		if kept := s.sidecar.Stats().BufferedBytes; kept > 0 {
			s.Errorf("the sidecar keeps %d bytes", kept)
		}
		s.wantResumes(0)
	})
}
