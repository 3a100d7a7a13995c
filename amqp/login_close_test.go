package amqp_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	v091 "github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/session"
)

// closings are the ways in which a node closes clients that should connect again.
var closings = map[string]func(*amqp.Server){
	"all":  func(s *amqp.Server) { s.CloseAll("planned") },
	"stop": func(s *amqp.Server) { _ = s.Close(context.Background(), "planned") },
	"drain": func(s *amqp.Server) {
		s.Endpoints()[0].Disconnect(context.Background(), endpoint.Disconnection{Why: session.Error{Text: "planned"}})
	},
}

var handshakeSteps = [][]byte{
	[]byte(v091.Header),
	wire.AppendMethod(nil, 0, &wire.ConnectionStartOk{Mechanism: "PLAIN", Response: []byte("\x00u\x00p")}),
	wire.AppendMethod(nil, 0, &wire.ConnectionTuneOk{}),
	wire.AppendMethod(nil, 0, &wire.ConnectionOpen{VirtualHost: "/"}),
}

// attachUntilCancelled makes an attach wait for the end of its context, and then succeed or fail.
func attachUntilCancelled(succeeds bool) func(*amqp.Options) {
	return func(o *amqp.Options) {
		o.Endpoint.Authenticate = func(user, _ string, _ net.Addr) (string, error) { return user, nil }
		o.Endpoint.Attach = func(ctx context.Context, _ session.Attach, _ session.Endpoint) (endpoint.Session, error) {
			<-ctx.Done()
			if succeeds {
				return silentSession{}, nil
			}
			return nil, ctx.Err()
		}
	}
}

// interruptedHandshake calls interrupt after a step of the handshake, and returns the server's output.
func interruptedHandshake(c net.Conn, after int, interrupt func()) []byte {
	output := make(chan []byte)
	go func() {
		all, _ := io.ReadAll(c)
		output <- all
	}()
	for i, step := range handshakeSteps {
		_, _ = c.Write(step) // the output shows a cut connection
		synctest.Wait()
		if i == after {
			go interrupt()
			synctest.Wait()
		}
	}
	_ = c.Close()
	return <-output
}

func methodsOf(frames []byte) (ids []wire.ID) {
	for len(frames) > 0 {
		id, _, _ := wire.SplitMethod(frames[wire.FrameOverhead-1:])
		ids = append(ids, id)
		frames = frames[wire.FrameOverhead+binary.BigEndian.Uint32(frames[3:]):]
	}
	return ids
}

func TestACloseAtAnyStepOfALoginIsAnsweredAfterTheOpen(t *testing.T) {
	for name, closing := range closings {
		for step := range handshakeSteps {
			for _, succeeds := range []bool{false, true} {
				want := []wire.ID{wire.IDConnectionStart, wire.IDConnectionTune, wire.IDConnectionClose}
				if succeeds && step == len(handshakeSteps)-1 {
					want = slices.Insert(want, 2, wire.IDConnectionOpenOk)
				}
				t.Run(fmt.Sprintf("%s after step %d, attach succeeds %v", name, step, succeeds), func(t *testing.T) {
					serveInMemory(t, attachUntilCancelled(succeeds), nil, func(s *amqp.Server, l *memoryListener) {
						got := interruptedHandshake(l.dial(), step, func() { closing(s) })
						explained := bytes.Contains(got, []byte("CONNECTION_FORCED")) && bytes.Contains(got, []byte("planned"))
						if !slices.Equal(methodsOf(got), want) || !explained {
							t.Errorf("got %v, want %v; the close has its reason: %v", methodsOf(got), want, explained)
						}
					})
				})
			}
		}
	}
}

func TestAStalledLoginDoesNotOutlastAClose(t *testing.T) {
	for want, closing := range map[time.Duration]func(*amqp.Server){
		0:                func(s *amqp.Server) { s.CloseConnection(s.Endpoints()[0].Name(), "by an administrator") },
		3 * time.Second:  closings["stop"],
		10 * time.Second: closings["all"],
	} {
		serveInMemory(t, nil, nil, func(s *amqp.Server, l *memoryListener) {
			began := time.Now()
			c := l.dial()
			_, _ = c.Write(handshakeSteps[0])
			synctest.Wait()
			go closing(s)
			_, _ = io.Copy(io.Discard, c)
			if took := time.Since(began); took != want {
				t.Errorf("the socket was closed after %v, want %v", took, want)
			}
		})
	}
}
