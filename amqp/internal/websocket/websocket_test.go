package websocket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/gobwas/ws"
	"pgregory.net/rapid"

	"github.com/understudy-mq/understudy/internal/replay"
)

// script is a socket whose reads return the given pieces. A nil piece is a passed deadline.
type script struct {
	net.Conn
	pieces [][]byte
	out    bytes.Buffer
	stall  chan struct{} // if it is not nil, writes wait until it is closed
}

func (s *script) Read(b []byte) (int, error) {
	if len(s.pieces) == 0 {
		return 0, io.EOF
	}
	if s.pieces[0] == nil {
		s.pieces = s.pieces[1:]
		return 0, os.ErrDeadlineExceeded
	}
	n := copy(b, s.pieces[0])
	if s.pieces[0] = s.pieces[0][n:]; len(s.pieces[0]) == 0 {
		s.pieces = s.pieces[1:]
	}
	return n, nil
}

func (s *script) Write(b []byte) (int, error) {
	if s.stall != nil {
		<-s.stall
	}
	return s.out.Write(b)
}

func (*script) RemoteAddr() net.Addr { return nil }

func (*script) SetWriteDeadline(time.Time) error { return nil }

func handshake(o Options, path string, headers ...string) (*Conn, *script, error) {
	o.Path = "/ws"
	o.Subprotocols = []string{"mqtt"}
	s := &script{pieces: [][]byte{[]byte("GET " + path + " HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n" + strings.Join(headers, "\r\n") + "\r\n\r\n")}}
	c, err := Upgrade(s, o)
	return c, s, err
}

const (
	host  = "Host: mq.example:15675"
	offer = "Sec-WebSocket-Protocol: other, mqtt, last"
)

func opened(t rapid.TB, o Options, pieces ...[]byte) (*Conn, *script) {
	c, s, err := handshake(o, "/ws", host, offer)
	if err != nil {
		t.Fatal(err)
	}
	s.out.Reset()
	s.pieces = pieces
	return c, s
}

func masked(kind ws.OpCode, last bool, payload string) []byte {
	return ws.MustCompileFrame(ws.MaskFrameWith(ws.NewFrame(kind, last, []byte(payload)), [4]byte{1, 2, 3, 4}))
}

func TestOnlyAllowedPagesConnect(t *testing.T) {
	o := Options{Origins: []string{"https://app.example", "https://*.shop.example"}}
	for origin, want := range map[string]bool{
		"https://MQ.example:8443":  true,
		"https://app.example":      true,
		"https://a.b.shop.example": true,
		"http://app.example":       false,
		"https://app.example:8443": false,
		"https://app.example.test": false,
		"https://myshop.example":   false,
		"https://mq.example.test":  false,
		"http://localhost":         false,
		"null":                     false,
		"":                         false,
	} {
		if _, s, err := handshake(o, "/ws", host, "origin: "+origin); (err == nil) != want ||
			strings.Contains(s.out.String(), " 403 ") == want {
			t.Errorf("origin %q: %v, %s", origin, err, &s.out)
		}
		if _, _, err := handshake(Options{Origins: []string{"*"}}, "/ws", host, "Origin: "+origin); err != nil {
			t.Errorf("origin %q with *: %v", origin, err)
		}
	}
	if _, _, err := handshake(o, "/ws", "Host: [::1]:1", "Origin: http://localhost:3000"); err != nil {
		t.Errorf("a local page: %v", err)
	}
}

func TestARefusedRequestNamesItsCause(t *testing.T) {
	for _, c := range []struct{ path, header, want string }{
		{"/mqtt", offer, "connect to /ws"},
		{"/ws/?a=b", "Sec-WebSocket-Protocol: other", "the subprotocol mqtt"},
		{"/ws", "Cookie: " + strings.Repeat("x", requestBytesMax), "has more than"},
	} {
		if _, _, err := handshake(Options{Strict: true}, c.path, host, c.header); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestDeadlinesAtAnyByteLoseNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var wire, want, pongs []byte
		kind := ws.OpBinary
		for _, size := range rapid.SliceOf(rapid.SampledFrom([]int{0, 1, 7, 125, 126, 600, 1 << 16})).Draw(t, "sizes") {
			payload := strings.Repeat("abcde", size)[:size]
			if size <= ws.MaxControlFramePayloadSize && rapid.Bool().Draw(t, "ping") {
				wire = append(wire, masked(ws.OpPing, true, payload)...)
				pongs = append(pongs, ws.MustCompileFrame(ws.NewPongFrame([]byte(payload)))...)
				continue
			}
			last := rapid.Bool().Draw(t, "last")
			wire = append(wire, masked(kind, last, payload)...)
			want = append(want, payload...)
			kind = map[bool]ws.OpCode{true: ws.OpText, false: ws.OpContinuation}[last]
		}
		c, s := opened(t, Options{})
		for len(wire) > 0 {
			n := rapid.IntRange(1, len(wire)).Draw(t, "piece")
			s.pieces = append(s.pieces, wire[:n], nil)
			wire = wire[n:]
		}
		var got []byte
		b := make([]byte, rapid.IntRange(1, 2000).Draw(t, "buffer"))
		for ended := false; !ended; {
			n, err := c.Read(b)
			if n > 0 && err != nil {
				t.Fatalf("a read with %d bytes waited for more: %v", n, err)
			}
			got = append(got, b[:n]...)
			ended = err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
		}
		if !bytes.Equal(got, want) || !bytes.Equal(s.out.Bytes(), pongs) {
			t.Fatalf("read %d of %d bytes, and wrote %x instead of %x", len(got), len(want), s.out.Bytes(), pongs)
		}
	})
}

func readFrame(t *testing.T, r io.Reader) ws.Frame {
	t.Helper()
	header, err := ws.ReadHeader(r)
	if err != nil {
		t.Fatal(err)
	}
	payload := make([]byte, header.Length)
	if _, err := io.ReadFull(r, payload); err != nil {
		t.Fatal(err)
	}
	return ws.Frame{Header: header, Payload: payload}
}

func TestInvalidAndCloseFramesGetACloseFrame(t *testing.T) {
	for input, want := range map[string]ws.StatusCode{
		string(masked(ws.OpClose, true, "")):                      ws.StatusNormalClosure,
		string(masked(ws.OpText, true, "a")):                      ws.StatusUnsupportedData,
		string(masked(ws.OpContinuation, true, "a")):              ws.StatusProtocolError,
		string(masked(ws.OpPing, true, strings.Repeat("a", 126))): ws.StatusProtocolError,
		string(masked(ws.OpClose, true, "\x0f\xa0é")):             ws.StatusNormalClosure,
		string(masked(ws.OpClose, true, "\x03")):                  ws.StatusProtocolError,
		string(masked(ws.OpClose, true, "\x03\xed")):              ws.StatusProtocolError,
		string(masked(ws.OpClose, true, "\x03\xe8\xff")):          ws.StatusInvalidFramePayloadData,
		"\x82\x01a": ws.StatusProtocolError,
	} {
		c, s := opened(t, Options{Strict: true}, []byte(input), masked(ws.OpBinary, true, "later"))
		got, _ := io.ReadAll(c)
		_, err := c.Write([]byte("later"))
		if code, _ := ws.ParseCloseFrameData(readFrame(t, &s.out).Payload); code != want || len(got) > 0 || err == nil {
			t.Errorf("%q: code %d, want %d; read %q; a later write returned %v", input, code, want, got, err)
		}
	}
}

func TestATextMessageIsAcceptedIfItIsValidUTF8HoweverItIsDivided(t *testing.T) {
	pieces := []string{"a", "é", "€", "\U0001f600", "\ufffd", "\xff", "\xe2", "\x82", "\xed\xa0\x80", "\xc0\x80"}
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 3).Draw(t, "text"), "")
		first := rapid.IntRange(0, len(text)).Draw(t, "first")
		second := rapid.IntRange(first, len(text)).Draw(t, "second")
		c, s := opened(t, Options{},
			masked(ws.OpText, false, text[:first]), masked(ws.OpContinuation, false, text[first:second]), masked(ws.OpPong, true, "\xff"),
			masked(ws.OpContinuation, true, text[second:]), masked(ws.OpBinary, true, "\xff"), masked(ws.OpClose, true, ""))
		got, _ := io.ReadAll(c)
		code, _ := ws.ParseCloseFrameData(s.out.Bytes()[ws.MinHeaderSize:])
		want := ws.StatusInvalidFramePayloadData
		if utf8.ValidString(text) {
			want = ws.StatusNormalClosure
		}
		if code != want || (string(got) == text+"\xff") != utf8.ValidString(text) {
			t.Fatalf("read %q; the close code is %d, want %d", got, code, want)
		}
	})
}

func TestOnlyValidUTF8IsSentAsText(t *testing.T) {
	c, s := opened(t, Options{Text: true})
	for payload, want := range map[string]ws.OpCode{strings.Repeat("é", joinBytes): ws.OpText, "\xff": ws.OpBinary} {
		_, err := c.Write([]byte(payload))
		if f := readFrame(t, &s.out); err != nil || f.Header.OpCode != want || string(f.Payload) != payload {
			t.Errorf("%.5q: %+v, %v", payload, f.Header, err)
		}
	}
}

func TestAPingDuringABlockedWriteIsAnsweredAfterIt(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		c, s := opened(t, Options{}, masked(ws.OpPing, true, "p"), masked(ws.OpBinary, true, "in"))
		s.stall = make(chan struct{})
		go func() { _, _ = c.Write([]byte("out")) }()
		synctest.Wait()
		got, _ := io.ReadAll(c)
		close(s.stall)
		synctest.Wait()
		if string(got) != "in" || s.out.String() != "\x82\x03out\x8a\x01p" {
			t.Errorf("read %q, wrote %q", got, &s.out)
		}
	})
}

func FuzzFrames(f *testing.F) {
	f.Add(append(masked(ws.OpBinary, false, "a"), masked(ws.OpPing, true, "b")...))
	f.Add([]byte("\x82\xff\x7f\xff\xff\xff\xff\xff\xff\xffmaskpayload")) // announces 8 EiB
	f.Fuzz(func(t *testing.T, input []byte) {
		c, _ := opened(t, Options{}, input)
		if got, _ := io.ReadAll(c); len(got) > len(input) {
			t.Errorf("%d bytes became %d", len(input), len(got))
		}
	})
}
