package amqp_test

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	v091 "github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/replay"
)

// storeVersion1 gives the state machine a session of version 1 that has lost its connection. It holds the only
// message of the queue q.
func storeVersion1(t *testing.T, m *memory) (id uint64) {
	attach := &entry.AttachExact{Attempt: 1}
	attach.Attach = entry.Attach{Vhost: "/", User: "guest", Key: entry.ExactPrefix + "old", Expiry: 30}
	m.mu.Lock() // the broker detaches a session that it has not asked for, which must wait for the other commands
	defer m.mu.Unlock()
	submit := func(cmd entry.Command) {
		m.seq++
		if err := m.apply(1, m.seq, entry.Append(nil, cmd)); err != nil {
			t.Fatal(err)
		}
	}
	submit(attach)
	x := m.machine.Sessions("/", &core.Place{}, 10)[0]
	ref := entry.Ref{Session: x.ID, Epoch: x.Epoch, Channel: 1}
	record := message.Record{Form: message.FormAMQP091, RoutingKey: []byte("q"), Properties: []byte{0, 0}}
	submit(&entry.ChannelOpen{Ref: ref})
	submit(&entry.QueueDeclare{Ref: ref, Name: "q", Durable: true})
	submit(&entry.Publish{Ref: ref, Record: message.AppendRecord(nil, &record)})
	submit(&entry.Get{Ref: ref, Queue: "q"})
	return x.ID
}

// answerTo returns the frames with which a node answers a hello.
func answerTo(m *memory, hello *exact.Hello) []byte {
	s := amqp.New(amqp.Options{Endpoint: endpoint.Options{
		Attach:       endpoint.Sessions(m.broker),
		Authenticate: func(user, _ string, _ net.Addr) (string, error) { return user, nil },
	}})
	client, server := net.Pipe()
	s.Take(server)
	b := wire.AppendMethod([]byte(v091.Header), 0, &wire.ConnectionStartOk{Mechanism: "PLAIN", Response: []byte("\x00guest\x00guest")})
	b = exact.Append(wire.AppendMethod(b, 0, &wire.ConnectionTuneOk{}), hello)
	go client.Write(wire.AppendMethod(b, 0, &wire.ConnectionOpen{VirtualHost: "/"})) //nolint:errcheck // the answer would be missing
	answer, _ := io.ReadAll(client)
	synctest.Wait()
	return answer
}

func TestAStoredSessionOfVersion1EndsAndReturnsItsMessages(t *testing.T) {
	for name, c := range map[string]struct {
		version  uint64
		seed     string
		refusal  string
		endsSoon bool
	}{
		"a sidecar of version 1": {refusal: "upgrade the sidecar to 0.7.0 or later"},
		"a sidecar of version 2": {version: exact.Version, seed: "seed", refusal: "began under version 1", endsSoon: true},
	} {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				m := newMemory(t)
				id := storeVersion1(t, m)
				synctest.Wait()
				want := func(ready, sessions int) {
					t.Helper()
					m.View(func(machine *core.View) {
						q, _ := machine.Queue("/", "q")
						if left := machine.Sessions("/", &core.Place{}, 10); q.Ready != ready || len(left) != sessions {
							t.Errorf("%d messages are ready, and the sessions are %+v", q.Ready, left)
						}
					})
				}
				want(0, 1)
				answer := answerTo(m, &exact.Hello{
					Session: "old", Attempt: 2, Group: group, Number: id, Resumes: true, Version: c.version, Seed: c.seed,
				})
				if retry := "\xf0\x00\x00\x08"; !bytes.Contains(answer, []byte(c.refusal)) || bytes.Contains(answer, []byte(retry)) {
					t.Errorf("the answer is no final refusal with %q: %q", c.refusal, answer)
				}
				if !c.endsSoon {
					want(0, 1)
					time.Sleep(time.Minute)
					m.control(t, &entry.Tick{})
				}
				want(1, 0)
			})
		})
	}
}
