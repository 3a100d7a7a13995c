package amqpclient

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/replay"
)

// The payloads of the method frames that the fake broker sends and expects.
const (
	connectionStart   = "\x00\x0a\x00\x0a" + "\x00\x09" + "\x00\x00\x00\x00" + "\x00\x00\x00\x05PLAIN" + "\x00\x00\x00\x05en_US"
	connectionTune    = "\x00\x0a\x00\x1e" + "\x00\x01" + "\x00\x00\x10\x00" + "\x00\x00"
	connectionOpenOk  = "\x00\x0a\x00\x29" + "\x00"
	connectionForced  = "\x00\x0a\x00\x32" + "\x01\x40" + "\x09no quorum" + "\x00\x00\x00\x00"
	connectionCloseOk = "\x00\x0a\x00\x33"
	channelOpenOk     = "\x00\x14\x00\x0b" + "\x00\x00\x00\x00"
	confirmSelectOk   = "\x00\x55\x00\x0b"
	basicAck          = "\x00\x3c\x00\x50" + "\x00\x00\x00\x00\x00\x00\x00\x01" + "\x00"
)

// fakeBroker is the broker's end of a pipe. The client's result shows any error of the pipe.
type fakeBroker struct{ net.Conn }

func (b fakeBroker) send(channel uint16, method string) {
	frame := binary.BigEndian.AppendUint16([]byte{1}, channel)
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(method)))
	_, _ = b.Write(append(frame, method+"\xce"...))
}

// skip reads one frame, and returns the size of its payload.
func (b fakeBroker) skip() int {
	var header [7]byte
	_, _ = io.ReadFull(b, header[:])
	size := binary.BigEndian.Uint32(header[3:])
	_, _ = io.CopyN(io.Discard, b, int64(size)+1)
	return int(size)
}

func (b fakeBroker) answer(channel uint16, method string) {
	b.skip()
	b.send(channel, method)
}

// dialFake connects to a broker that runs serve once the client is about to send connection.open.
func dialFake(t *testing.T, serve func(fakeBroker)) (*Connection, error) {
	client, server := net.Pipe()
	t.Cleanup(func() { _ = server.Close() })
	go func() {
		b := fakeBroker{server}
		_, _ = io.CopyN(io.Discard, b, 8)
		b.send(0, connectionStart)
		b.answer(0, connectionTune)
		b.skip()
		serve(b)
	}()
	// A heartbeat would wait for a stalled write's mutex, which stops the simulated clock.
	return Dial("amqp://fake/?heartbeat=0", amqp.Config{Dial: func(string, string) (net.Conn, error) { return client, nil }})
}

func TestAPublisherGivesUpOnlyIfTheBrokerMakesNoProgress(t *testing.T) {
	const bodyBytes = 64 << 10
	for _, c := range []struct {
		name  string
		serve func(fakeBroker) // starts before the publish
		want  string           // in the error; empty for success
	}{
		{"reads everything and answers nothing", func(b fakeBroker) {
			_, _ = io.Copy(io.Discard, b)
		}, "not confirmed within 30s, but may still be stored"},
		{"reads nothing", func(fakeBroker) {}, "has accepted no data for 30s"},
		{"stops reading within the body", func(b fakeBroker) {
			_, _ = io.CopyN(io.Discard, b, bodyBytes/2)
		}, "has accepted no data for 30s"},
		{"reads slowly", func(b fakeBroker) {
			b.skip() // basic.publish
			b.skip() // the content header
			for read := 0; read < bodyBytes; read += b.skip() {
				time.Sleep(ConfirmTimeout / 4)
			}
			b.send(1, basicAck)
			b.answer(0, connectionCloseOk)
		}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				conn, err := dialFake(t, func(b fakeBroker) {
					b.answer(0, connectionOpenOk)
					b.answer(1, channelOpenOk)
					b.answer(1, confirmSelectOk)
					c.serve(b)
				})
				if err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				err = conn.withChannel(func(ch *amqp.Channel) error {
					return Publish(ch, "", "q", amqp.Publishing{Body: make([]byte, bodyBytes)})
				})
				took := time.Since(start)
				if c.want == "" {
					if err != nil || took <= ConfirmTimeout {
						t.Errorf("got %v after %v; want success after more than %v", err, took, ConfirmTimeout)
					}
				} else if err == nil || !strings.Contains(err.Error(), c.want) || took != ConfirmTimeout {
					t.Errorf("got %v after %v; want %q after %v", err, took, c.want, ConfirmTimeout)
				}
			})
		})
	}
}

func TestAnUnavailableNodeIsNotBlamedOnThePassword(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		_, err := dialFake(t, func(b fakeBroker) {
			b.answer(0, connectionForced)
			b.skip()
		})
		if err == nil || !strings.Contains(err.Error(), "320 no quorum (run understudy problems") {
			t.Errorf("got %v; want the broker's reason, and the advice to run understudy problems", err)
		}
	})
}
