package listener

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// scripted is an in-memory connection from a given address.
type scripted struct {
	net.Conn
	input io.Reader
	from  string
}

func (c scripted) Read(b []byte) (int, error) { return c.input.Read(b) }

func (c scripted) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.ParseIP(c.from), Port: 9}
}

func balancers(log io.Writer) *Balancers {
	trusted := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24"), netip.MustParsePrefix("127.0.0.1/32")}
	return NewBalancers(trusted, slog.New(slog.NewTextHandler(log, nil)))
}

func resolve(from, input string, log io.Writer) (net.Conn, error) {
	pipe, _ := net.Pipe()
	return balancers(log).Resolve(scripted{pipe, iotest.HalfReader(strings.NewReader(input)), from}, time.Hour)
}

const addresses4 = "\xc0\x00\x02\x07\x0a\x00\x00\x01\x00\x05\x16\x28"

var validHeaders = []struct{ from, header, client string }{
	{"10.0.0.1", "PROXY TCP4 192.0.2.7 10.0.0.1 5 5672\r\n", "192.0.2.7:5"},
	{"10.0.0.1", "PROXY TCP6 2001:db8::7 ::1 5 5672\r\n", "[2001:db8::7]:5"},
	{"10.0.0.1", "PROXY UNKNOWN anything\r\n", "10.0.0.1:9"},
	{"10.0.0.1", signatureV2 + "\x21\x11\x00\x0c" + addresses4, "192.0.2.7:5"},
	{"10.0.0.1", signatureV2 + "\x21\x11\x00\x10" + addresses4 + "\x04\x00\x01x", "192.0.2.7:5"},
	{"10.0.0.1", signatureV2 + "\x21\x21\x00\x24" + strings.Repeat(string(net.ParseIP("2001:db8::7")), 2) + addresses4[8:],
		"[2001:db8::7]:5"},
	{"10.0.0.1", signatureV2 + "\x20\x11\x00\x0c" + addresses4, "10.0.0.1:9"},
	{"10.0.0.1", signatureV2 + "\x21\x00\x00\x00", "10.0.0.1:9"},
	{"10.0.0.1", signatureV2 + "\x21\x12\x00\x0c" + addresses4, "10.0.0.1:9"},
	{"10.0.0.1", signatureV2 + "\x21\x22\x00\x24" + strings.Repeat("a", 36), "10.0.0.1:9"},
	{"10.0.0.1", signatureV2 + "\x21\x32\x00\xd8" + strings.Repeat("a", 216), "10.0.0.1:9"},

	// Only a local balancer's local client is local.
	{"127.0.0.1", "PROXY TCP4 127.0.0.1 127.0.0.1 5 5672\r\n", "127.0.0.1:5"},
	{"10.0.0.1", "PROXY TCP4 127.0.0.1 127.0.0.1 5 5672\r\n", "10.0.0.1:9"},
	{"10.0.0.1", "PROXY TCP6 ::ffff:127.0.0.1 ::1 5 5672\r\n", "10.0.0.1:9"},
	{"127.0.0.1", "PROXY UNKNOWN\r\n", "0.0.0.0:9"},
	{"127.0.0.1", signatureV2 + "\x20\x00\x00\x00", "0.0.0.0:9"},
}

func TestOnlyABalancersCompleteHeaderNamesTheClient(t *testing.T) {
	check := func(from, input, client, rest string) {
		c, err := resolve(from, input, io.Discard)
		if err != nil {
			t.Fatalf("%q from %s: %v", input, from, err)
		}
		if left, _ := io.ReadAll(c); c.RemoteAddr().String() != client || string(left) != rest {
			t.Errorf("%q from %s: client %s sends %q, want %s and %q", input, from, c.RemoteAddr(), left, client, rest)
		}
	}
	for _, x := range validHeaders {
		check(x.from, x.header+"AMQP", x.client, "AMQP")
		check("10.0.1.1", x.header, "10.0.1.1:9", x.header)
		for n := range len(x.header) {
			if _, err := resolve(x.from, x.header[:n], io.Discard); err == nil {
				t.Errorf("%q was accepted", x.header[:n])
			}
		}
	}
}

func TestAnInvalidHeaderIsRefusedWithItsRemedy(t *testing.T) {
	for _, input := range []string{
		"AMQP\x00\x00\x09\x01", "PROXY\r\n", "PROXYX UNKNOWN\r\n", "PROXY UNKNOWN\n",
		"PROXY UNKNOWN" + strings.Repeat(" ", 100) + "\r\n",
		"PROXY TCP4 ::1 ::1 1 2\r\n", "PROXY TCP6 ::1 ::1 65536 2\r\n", "PROXY TCP6 ::1%x ::1 1 2\r\n", "PROXY TCP6 ::1 ::1 1\r\n",
		signatureV2 + "\x31\x11\x00\x0c" + addresses4,
		signatureV2 + "\x21\x13\x00\x0c" + addresses4,
		"PROXY TCP6 ::1 ::1 01 2\r\n",
		signatureV2 + "\x21\x11\x10\x01" + strings.Repeat("a", 4097),
		signatureV2 + "\x21\x11\x00\x0b" + addresses4,
	} {
		var log bytes.Buffer
		if _, err := resolve("10.0.0.1", input, &log); err == nil || !strings.Contains(log.String(), "proxy-protocol-from") {
			t.Errorf("%q: %v, with the log %q", input, err, &log)
		}
	}
}

func TestAMissingHeaderTimesOut(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		pipe, _ := net.Pipe()
		if _, err := balancers(io.Discard).Resolve(scripted{pipe, pipe, "10.0.0.1"}, time.Second); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error(err)
		}
	})
}

func TestNoChangedByteMakesARemoteClientLocal(t *testing.T) {
	for _, x := range validHeaders {
		for i := range len(x.header) * 256 {
			input := []byte(x.header)
			input[i/256] = byte(i)
			h, err := readProxyHeader(bytes.NewReader(input))
			if err == nil && clientAddress(h.client, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}).IP.IsLoopback() {
				t.Fatalf("%q names a local client", input)
			}
		}
	}
}
