package sidecartest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// largeBody returns a body that no other number has.
func largeBody(number, size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(number), byte(number >> 8)}).Read(b) // it never fails
	return binary.BigEndian.AppendUint16(b[:0], uint16(number))[:size]
}

func (s *site) wantLargeBodies(queue string, count, size int) {
	s.Helper()
	seen := map[int]bool{}
	for _, d := range s.bystander().takeAll(queue) {
		number := int(binary.BigEndian.Uint16(d.Body))
		if seen[number] || !bytes.Equal(d.Body, largeBody(number, size)) {
			s.Errorf("message %d is repeated or damaged, and has %d bytes", number, len(d.Body))
		}
		seen[number] = true
	}
	if len(seen) != count {
		s.Errorf("%d of %d messages", len(seen), count)
	}
}

// beginLarge opens channels with confirms, and begins a message on each.
func (c *client) beginLarge(channels, size int, properties []byte) {
	for number := uint16(1); int(number) <= channels; number++ {
		c.open(number)
		c.send(number, &wire.ConfirmSelect{NoWait: true})
		c.send(number, &wire.BasicPublish{RoutingKey: []byte("q")})
		c.out = wire.AppendHeader(c.out, number, 60, uint64(size), properties)
	}
}

// continueLarge sends a range of each channel's message, in alternating frames.
func (c *client) continueLarge(channels, size, from, to int) {
	const payloadBytes = 100_000
	bodies := make([][]byte, channels)
	for i := range bodies {
		bodies[i] = largeBody(i, size)
	}
	for at := from; at < to; at += payloadBytes {
		for i, b := range bodies {
			start := len(c.out)
			c.out = wire.End(append(wire.Begin(c.out, wire.FrameBody, uint16(i+1)), b[at:min(at+payloadBytes, to)]...), start)
		}
		c.flush()
	}
}

var noProperties = []byte{0, 0}

var changesOfNode = map[string]func(*site){
	"a restart":    (*site).restart,
	"a move":       (*site).move,
	"a switchover": (*site).switchOver,
	"a promotion":  func(s *site) { s.failOver(func() {}) },
}

func TestIncompleteMessagesLeaveTheSidecarAndSurviveTheirNode(t *testing.T) {
	const channels, size = 6, 2_000_000
	for name, change := range changesOfNode {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
				s.addStandby(true)
				s.bystander().declare("q")
				c := s.newClient(s.address)
				c.beginLarge(channels, size, noProperties)
				c.continueLarge(channels, size, 0, size/2)
				time.Sleep(3 * time.Second)
				if used := s.sidecar.Stats().BufferedBytes; used > memoryLimit {
					s.Errorf("the sidecar holds %d bytes", used)
				}
				if name == "a promotion" { // its confirms must wait for no standby
					nodetest.Call(s.T, s.n, "DELETE", "/api/policies/%2F/sync", "", 204)
					time.Sleep(3 * time.Second)
				}
				change(s)
				c.continueLarge(channels, size, size/2, size)
				time.Sleep(10 * time.Second)
				if heard := c.take(); strings.Count(heard, "ack 1") != channels || strings.Contains(heard, "close") {
					s.Errorf("the application has heard:\n%s", heard)
				}
				s.wantLargeBodies("q", channels, size)
			})
		})
	}
}

func TestPiecesThatAPromotionHasLostAreResent(t *testing.T) {
	const channels, size = 3, 1_500_000
	withSite(t, func(s *site) {
		s.addStandby(false)
		s.bystander().declare("q")
		c := s.newClient(s.address)
		c.beginLarge(channels, size, noProperties)
		c.continueLarge(channels, size, 0, size/3)
		s.loseTail(func() { c.continueLarge(channels, size, size/3, size) }, func() {})
		s.wantLargeBodies("q", channels, size)
	})
}

func TestLargeMessagesOfManyLinksSurviveCuts(t *testing.T) {
	const links, size = 12, 1_300_000
	for name, message := range map[string]func([]byte) *amqp10.Message{
		"data":     amqp10.NewMessage,
		"sections": func(b []byte) *amqp10.Message { return &amqp10.Message{Data: [][]byte{b[:size/2], b[size/2:]}} },
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
				s.bystander().declare("q")
				a := s.application10()
				var senders []sender10
				for range links {
					senders = append(senders, a.sender("/queues/q", amqp10.SenderSettleModeUnsettled))
				}
				s.relay.set(randomFrames(rand.New(rand.NewPCG(1, 1))))
				var sent sync.WaitGroup
				for i, sender := range senders {
					sent.Go(func() {
						if err := sender.Send(s.soon(), message(largeBody(i, size)), nil); err != nil {
							s.Error(err)
						}
					})
				}
				sent.Wait()
				s.relay.set(nil)
				r := a.receiver("q", amqp10.ReceiverOptions{Credit: links})
				for range links {
					m, err := r.Receive(s.soon(), nil)
					s.must(err)
					b := bytes.Join(m.Data, nil)
					if !bytes.Equal(b, largeBody(int(binary.BigEndian.Uint16(b)), size)) {
						s.Errorf("a message of %d bytes is damaged", len(b))
					}
				}
			})
		})
	}
}

// hidePieces makes the nodes look like those whose upgrade is not finalized.
func hidePieces(_ *link, f *wire.Frame, up bool) verdict {
	const idPiece wire.ID = 0xF000<<16 | 20
	if methodOf(f) == idPiece && up {
		return cutBefore
	} else if methodOf(f) == idPiece {
		f.Payload[3]++ // a method that the sidecar ignores
	}
	return pass
}

func TestLargeMessagesPassWholeAndInTurnUntilAnUpgradeIsFinalized(t *testing.T) {
	const connections, channels, size = 6, 3, 1_000_000
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
		s.relay.set(hidePieces)
		s.bystander().declare("q", "other")
		var sent sync.WaitGroup
		for i := range connections {
			c, sender := s.newClient(s.address), s.application10().sender("/queues/other", amqp10.SenderSettleModeUnsettled)
			c.open(channels + 1)
			c.flush()
			time.Sleep(100 * time.Millisecond)
			sent.Go(func() {
				c.beginLarge(channels, size, noProperties)
				c.continueLarge(channels, size, 0, size)
				if err := sender.Send(s.soon(), amqp10.NewMessage(largeBody(i, size)), nil); err != nil {
					s.Error(err)
				}
			})
		}
		sent.Wait()
		time.Sleep(30 * time.Second)
		s.wantLargeBodies("other", connections, size)
		if got, stats := len(s.bystander().takeAll("q")), s.sidecar.Stats(); got != connections*channels || stats.Resumes > 0 {
			s.Errorf("%d messages, and %+v", got, stats)
		}
	})
}

func TestAResendIsRecognisedAlthoughItsFirstCopyHasChangedNodes(t *testing.T) {
	const size = 1_200_000
	const sessionPolicy = `{"pattern":"^s$","apply-to":"connections",` +
		`"definition":{"session":"connection-name","session-expiry":60,"session-dedup":"message-id"}}`
	withID := append([]byte{0, 0x80, 2}, "id"...)
	for _, session := range [][]any{{"x-session-id", "s", "x-session-dedup", "message-id"}, {"connection_name", "s"}} {
		withSite(t, func(s *site) {
			nodetest.Call(s.T, s.n, "PUT", "/api/policies/%2F/p", sessionPolicy, 201)
			s.bystander().declare("q")
			for _, between := range []func(){s.restart, func() {}} {
				c := s.newClient(s.address, session...)
				c.beginLarge(1, size, withID)
				c.continueLarge(1, size, 0, size/2)
				time.Sleep(time.Second)
				between()
				c.continueLarge(1, size, size/2, size)
				time.Sleep(5 * time.Second)
				if heard := c.take(); !strings.Contains(heard, "ack 1") {
					s.Errorf("the application has heard:\n%s", heard)
				}
				s.must(c.Close())
			}
			s.wantLargeBodies("q", 1, size)
		})
	}
}

// outliveSession lets an application send while its session expires, and returns once it is closed.
func (s *site) outliveSession(user string, send func(*application), meanwhile func()) {
	path := s.behindHop(sidecar.Options{})
	a := s.applicationAt(user+"@"+s.address, amqp.Table{"x-session-id": "brief", "x-session-expiry": int32(1)}).declare("q")
	end := path.cut(defect{refuses: true})
	send(a)
	meanwhile()
	time.Sleep(8 * time.Second)
	end()
	a.wantClosed(320, "")
	time.Sleep(time.Second)
}

func TestALargePublishOutlivesItsSession(t *testing.T) {
	const size = 1_200_000
	withSite(t, func(s *site) {
		s.outliveSession("guest:guest", func(a *application) {
			s.must(a.Publish("", "q", false, false, amqp.Publishing{Body: largeBody(0, size)}))
		}, func() {})
		s.wantLargeBodies("q", 1, size)
	})
}

func TestAChangedPasswordDiscardsNoPublishOfAnExpiredSession(t *testing.T) {
	for _, logsIn := range []bool{true, false} {
		withSite(t, func(s *site) {
			nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
			s.outliveSession("ann:secret", func(a *application) { a.publish("q", 0, 3) }, func() {
				nodetest.Call(s.T, s.n, "PUT", "/api/users/ann", `{"password":"rotated","tags":""}`, 204)
			})
			s.application() // another user's login must not publish them
			time.Sleep(2 * time.Hour)
			s.wantNumbers("q", 0, 0)
			s.wantLog("wait until their user logs in again")
			discarded := uint64(3)
			if logsIn {
				s.applicationAt("ann:rotated@"+s.address, nil)
				time.Sleep(time.Second)
				s.wantNumbers("q", 0, 3)
				discarded = 0
			}
			err := s.sidecar.Shutdown(s.soon())
			if got := s.sidecar.Stats().Discarded; got != discarded || strings.Contains(fmt.Sprint(err), "discarded") == logsIn {
				s.Errorf("%d publishes are discarded, and the stop says: %v", got, err)
			}
		})
	}
}

func TestExpiredSessionsDiscardNothingAtTheMemoryLimit(t *testing.T) {
	const connections, each, size = 6, 40, 20_000
	for _, password := range []string{"secret", "rotated"} {
		withSite(t, func(s *site) {
			nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
			path := s.behindHop(sidecar.Options{MemoryLimit: memoryLimit})
			var all []*application
			for i := range connections {
				session := amqp.Table{"x-session-id": fmt.Sprint(i), "x-session-expiry": int32(1)}
				all = append(all, s.applicationAt("ann:secret@"+s.address, session).declare("q"))
			}
			end := path.cut(defect{refuses: true})
			written := 0
			for ; written < connections*each; written++ { // the last ones stay in their sockets
				s.must(all[written%connections].Publish("", "q", false, false, amqp.Publishing{Body: largeBody(written, size)}))
				time.Sleep(time.Millisecond)
			}
			nodetest.Call(s.T, s.n, "PUT", "/api/users/ann", `{"password":"`+password+`","tags":""}`, 204)
			time.Sleep(8 * time.Second)
			end()
			time.Sleep(time.Minute)
			s.applicationAt("ann:"+password+"@"+s.address, nil)
			time.Sleep(5 * time.Second)
			s.wantLargeBodies("q", written, size)
		})
	}
}

func TestARescueHasTheFirstPiecesUpToTheMemoryLimit(t *testing.T) {
	const size = memoryLimit * 7 / 8
	withSite(t, func(s *site) {
		path := s.behindHop(sidecar.Options{MemoryLimit: memoryLimit})
		s.bystander().declare("q")
		c := s.newClient(s.address, "x-session-id", "brief", "x-session-expiry", int32(1))
		c.beginLarge(1, size, noProperties)
		c.continueLarge(1, size, 0, size-50_000)
		time.Sleep(3 * time.Second)
		end := path.cut(defect{refuses: true})
		c.continueLarge(1, size, size-50_000, size)
		time.Sleep(8 * time.Second)
		end()
		time.Sleep(20 * time.Second)
		s.wantLargeBodies("q", 1, size)
	})
}

func TestManySmallIncompleteMessagesLeaveTheSidecar(t *testing.T) {
	const channels, size = 1500, 8000
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
		s.bystander().declare("q")
		c := s.newClient(s.address)
		c.beginLarge(channels, size, noProperties)
		c.continueLarge(channels, size, 0, size-1000)
		time.Sleep(3 * time.Second)
		if used := s.sidecar.Stats().BufferedBytes; used > memoryLimit {
			s.Errorf("the sidecar holds %d bytes", used)
		}
		c.continueLarge(channels, size, size-1000, size)
		time.Sleep(5 * time.Second)
		s.wantLargeBodies("q", channels, size)
	})
}

func TestAPasswordThatIsChangedBackReleasesThePublishes(t *testing.T) {
	withSite(t, func(s *site) {
		nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
		set := func(password string) {
			nodetest.Call(s.T, s.n, "PUT", "/api/users/ann", `{"password":"`+password+`","tags":""}`, 204)
		}
		s.outliveSession("ann:secret", func(a *application) { a.publish("q", 0, 3) }, func() { set("rotated") })
		set("secret")
		s.applicationAt("ann:secret@"+s.address, nil)
		time.Sleep(time.Second)
		s.wantNumbers("q", 0, 3)
	})
}
