package differential

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// endings are the ways in which a connection begins and ends. Seeds take them in turn.
var endings = []func(*dialogue){
	func(d *dialogue) { // the client closes
		f, begun := d.busyFrames(), time.Now()
		d.note("connection.close", "", d.reply(f, 0, "connection.close", oneOf(d, 200, 0, 541), "bye"))
		f.Timeout = lingering
		_, err := f.Next()
		d.note("socket after close-ok", "", d.socketState(begun, err))
	},
	func(d *dialogue) { // the broker closes
		f := d.busyFrames()
		d.note("connection error", "second channel.open", d.reply(f, 1, "channel.open"))
		d.note("socket after the client's close-ok", "", d.reply(f, 0, "connection.close-ok"))
	},
	func(d *dialogue) {
		f, start := d.started()
		properties, _ := start.Arguments[2].(table)
		d.identity(properties)
		capabilities, _ := properties["capabilities"].(table)
		for _, name := range []string{
			"publisher_confirms", "exchange_exchange_bindings", "basic.nack", "consumer_cancel_notify", "connection.blocked",
			"consumer_priorities", "authentication_failure_close", "per_consumer_qos", "direct_reply_to",
		} {
			d.note("capability", name, capabilities[name])
		}
		d.note("mechanisms", "", slices.Sorted(strings.FieldsSeq(start.Text(3))))
		d.note("login", "ANONYMOUS", d.reply(f, 0, "connection.start-ok", table{}, "ANONYMOUS", "", "en_US"))
	},
	func(d *dialogue) {
		f, _ := d.started()
		told := d.chance(70)
		properties := table{"capabilities": table{"authentication_failure_close": told}}
		d.note("login", fmt.Sprint("wrong password, failure close ", told),
			d.reply(f, 0, "connection.start-ok", properties, "PLAIN", "\x00"+limited+"\x00wrong", "en_US"))
	},
	func(d *dialogue) {
		f := d.bare()
		_, err := f.Login(d.url("guest"), nil)
		d.must(err)
		d.must(f.Send(0, "connection.tune-ok", 10, 8192))
		d.note("connection.open", "missing vhost", d.reply(f, 0, "connection.open", "missing"))
		d.note("socket after the client's close-ok", "", d.reply(f, 0, "connection.close-ok"))
	},
	func(d *dialogue) {
		auth := oneOf(d, "PLAIN", "ANONYMOUS")
		options := &amqp10.ConnOptions{SASLType: amqp10.SASLTypeAnonymous()}
		if auth == "PLAIN" {
			options.SASLType = amqp10.SASLTypePlain("guest", "guest")
		}
		c, err := amqp10.Dial(d.ctx, "amqp://"+d.address, options)
		d.must(err)
		d.identity(c.Properties())
		d.note("close", auth, c.Close())
	},
	close10,
	func(d *dialogue) {
		_, err := amqp10.Dial(d.ctx, "amqp://"+d.address, &amqp10.ConnOptions{
			HostName: "vhost:missing",
			SASLType: amqp10.SASLTypeAnonymous(),
		})
		d.note("open", "missing vhost ends the socket without a frame", err != nil && !strings.HasPrefix(verdict(err), "connection amqp:"))
	},
}

func playSocket(d *dialogue) { endings[d.seed%uint64(len(endings))](d) }

// lingering is how long a socket must stay open to count as one that the broker leaves for the
// client to close.
const lingering = 200 * time.Millisecond

// closeTimeout is less than the time after which a broker closes a socket that the client left
// open.
const closeTimeout = 2 * time.Second

// socketState returns the state of a socket whose client began to close at the given time.
func (d *dialogue) socketState(begun time.Time, readError error) string {
	if errors.Is(readError, os.ErrDeadlineExceeded) {
		return "open"
	}
	if time.Since(begun) > closeTimeout {
		d.must(errStalled)
	}
	return "closed"
}

func (d *dialogue) identity(properties map[string]any) {
	d.note("server property", "product", properties["product"])
	d.note("server property", "version is 4.N.N", regexp.MustCompile(`^4\.\d+\.\d+$`).MatchString(fmt.Sprint(properties["version"])))
}

// close10 opens and closes a connection of AMQP 1.0 with literal frames, since libraries hide the
// socket.
func close10(d *dialogue) {
	nc, err := net.Dial("tcp", d.address)
	d.must(err)
	defer nc.Close() //nolint:errcheck // the dialogue is over
	d.must(nc.SetDeadline(time.Now().Add(dialogueLimit)))
	read := func(n uint32) []byte {
		b := make([]byte, n)
		_, err := io.ReadFull(nc, b)
		d.must(err)
		return b
	}
	exchange := func(header string, kind byte, body string, replies int) {
		frame := append(binary.BigEndian.AppendUint32([]byte(header), uint32(8+len(body))), 2, kind, 0, 0)
		_, err := nc.Write(append(frame, body...))
		d.must(err)
		read(uint32(len(header)))
		for range replies {
			d.note("performative", "", fmt.Sprintf("%#x", read(binary.BigEndian.Uint32(read(4)) - 4)[6]))
		}
	}
	exchange("AMQP\x03\x01\x00\x00", 1, "\x00\x53\x41\xc0\x0c\x01\xa3\x09ANONYMOUS", 2)
	exchange("AMQP\x00\x01\x00\x00", 0, "\x00\x53\x10\xc0\x04\x01\xa1\x01c", 1)
	begun := time.Now()
	exchange("", 0, "\x00\x53\x18\x45", 1)
	d.must(nc.SetDeadline(time.Now().Add(lingering)))
	_, err = nc.Read(make([]byte, 1))
	d.note("socket after close", "", d.socketState(begun, err))
}

func (d *dialogue) bare() *rawclient.Frames {
	f, err := rawclient.DialBare(d.url("guest"))
	d.must(err)
	d.cleanup = append(d.cleanup, func() { _ = f.Close() })
	return f
}

// started returns a connection that has received connection.start.
func (d *dialogue) started() (*rawclient.Frames, *rawclient.Event) {
	f := d.bare()
	d.must(f.Write([]byte("AMQP\x00\x00\x09\x01")))
	start, err := f.Next()
	d.must(err)
	return f, start
}

func (d *dialogue) frames(channels uint16) *rawclient.Frames {
	f, err := rawclient.DialFrames(d.url("guest"), rawclient.Handshake{})
	d.must(err)
	d.cleanup = append(d.cleanup, func() { _ = f.Close() })
	for n := range channels {
		d.reply(f, n+1, "channel.open")
	}
	return f
}

// busyFrames returns a connection with channels, and perhaps an exclusive queue and a consumer.
func (d *dialogue) busyFrames() *rawclient.Frames {
	f := d.frames(uint16(1 + d.IntN(3)))
	if d.chance(50) {
		d.reply(f, 1, "queue.declare", "", false, false, true)
		d.reply(f, 1, "basic.consume", "", "c")
	}
	return f
}

func (d *dialogue) reply(f *rawclient.Frames, channel uint16, method string, arguments ...any) *rawclient.Event {
	d.must(f.Send(channel, method, arguments...))
	e, err := f.Next()
	d.must(err)
	return e
}

// playFrames publishes one message on each of several channels, with their frames interleaved.
func playFrames(d *dialogue) {
	channels, size := uint16(2+d.IntN(6)), 1+d.IntN(700_000)
	if d.seed%100 == 1 {
		channels, size = 8, 10_000_000
	}
	f, queue := d.frames(channels), "q"+d.mark
	d.reply(f, 1, "queue.declare", queue, false, false, true)
	left := make([][]byte, channels)
	for n := range channels {
		d.reply(f, n+1, "confirm.select")
	}
	for n := range channels {
		left[n] = bytes.Repeat([]byte(fmt.Sprintf("%d%06d", n, d.IntN(1e6))), size/7+1)
		header := binary.BigEndian.AppendUint64([]byte{0, 60, 0, 0}, uint64(len(left[n])))
		d.must(f.Write(rawclient.AppendFrame(rawclient.AppendCall(nil, n+1, "basic.publish", "", queue), 2, n+1, append(header, 0, 0))))
	}
	for slices.ContainsFunc(left, func(b []byte) bool { return len(b) > 0 }) {
		n := d.IntN(len(left))
		if k := min(len(left[n]), 1+d.IntN(f.FrameMax-8)); k > 0 {
			d.must(f.Write(rawclient.AppendFrame(nil, 3, uint16(n+1), left[n][:k])))
			left[n] = left[n][k:]
		}
	}
	var bodies []string
	for range channels {
		e, err := f.Next()
		d.must(err)
		d.note("interleaved publish", fmt.Sprint(size, " bytes"), e)
	}
	for range channels {
		body := d.reply(f, 1, "basic.get", queue, true).Body
		bodies = append(bodies, fmt.Sprintf("%d:%08x", len(body), crc32.ChecksumIEEE(body)))
	}
	d.note("interleaved bodies", "", slices.Sorted(slices.Values(bodies)))
}
