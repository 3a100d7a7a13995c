package sidecartest

import (
	"bytes"
	"encoding/binary"
	"regexp"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// editing returns a rule that lets edit change the frames of a method.
func editing(id wire.ID, edit func(payload []byte)) rule {
	return func(_ *link, f *wire.Frame, _ bool) verdict {
		if methodOf(f) == id {
			edit(f.Payload)
		}
		return pass
	}
}

var versionAndSeed = regexp.MustCompile(`\x02\x1a[A-Z2-7]{26}`)

func askForVersion1(hello []byte) { hello[versionAndSeed.FindIndex(hello[5:])[0]+5] = 1 }

func announceVersion1(start []byte) {
	const property = "x-exact-resumeI\x00\x00\x00"
	start[bytes.Index(start, []byte(property))+len(property)] = 1
}

func announceNoExtension(start []byte) { start[bytes.Index(start, []byte("x-exact-resume"))] = 'y' }

func grantNoLease(resumed []byte) {
	rest := resumed[4:]
	for _, isText := range []bool{true, false, false, false, false, false, false, true, true} {
		number, size := binary.Uvarint(rest)
		if isText {
			size += int(number)
		}
		rest = rest[size:]
	}
	rest[0] = 0
}

func TestANodeRefusesASidecarOfVersion1(t *testing.T) {
	withSite(t, func(s *site) {
		s.bystander().declare("q").publish("q", 0, 3)
		s.relay.set(editing(idHello, askForVersion1))
		const step = "upgrade the sidecar to 0.7.0 or later"
		began := time.Now()
		_, err := nodetest.DialConfig("amqp://guest:guest@"+s.address, amqp.Config{})
		if err == nil || time.Since(began) > time.Second {
			s.Errorf("the application got %v after %v, and no final refusal", err, time.Since(began))
		}
		s.wantLog(step)
		s.wantNumbers("q", 0, 3)
	})
}

func TestASidecarForwardsToABrokerWithoutVersion2(t *testing.T) {
	for reason, old := range map[string]rule{
		"upgrade the cluster to 0.7.0 or later": editing(wire.IDConnectionStart, announceVersion1),
		"finalize its upgrade":                  editing(idResumed, grantNoLease),
		"the broker has no exact resume":        editing(wire.IDConnectionStart, announceNoExtension),
	} {
		t.Run(reason, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.relay.set(old)
				a := s.application().declare("q")
				a.publish("q", 0, 3)
				s.must(a.conn.Close())
				s.wantLog("without protection")
				s.wantLog(reason)
				s.awaitSessions(0)
				s.wantNumbers("q", 0, 3)
			})
		})
	}
}

func TestAConnectionWaitsWithItsInputWhileOnlyNodesOfVersion1Answer(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("q")
		s.relay.set(editing(wire.IDConnectionStart, announceVersion1))
		s.restart()
		a.publish("q", 0, 3)
		time.Sleep(8 * time.Second)
		if text := s.warnings.String(); !strings.Contains(text, "upgrade the cluster") {
			s.Errorf("the log does not name the step:\n%s", text)
		}
		s.relay.set(nil)
		time.Sleep(8 * time.Second)
		a.wantOpen()
		s.wantNumbers("q", 0, 3)
	})
}
