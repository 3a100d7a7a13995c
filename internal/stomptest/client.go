package stomptest

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
)

// Frame is a STOMP frame. An ERROR frame serves as an error.
type Frame struct {
	Command string
	Headers map[string]string // of repeated headers, the first
	Body    string
}

// New returns a frame whose headers are given as NAME:VALUE.
func New(command string, headers ...string) Frame {
	f := Frame{Command: command, Headers: map[string]string{}}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ":")
		f.Headers[name] = value
	}
	return f
}

// Send returns a SEND frame. It has a content-length only if the body needs one.
func Send(destination, body string, headers ...string) Frame {
	f := New("SEND", headers...)
	f.Headers["destination"] = destination
	f.Body = body
	if strings.Contains(body, "\x00") {
		f.Headers["content-length"] = strconv.Itoa(len(body))
	}
	return f
}

func (f Frame) Error() string { return fmt.Sprintf("%s %v %.300q", f.Command, f.Headers, f.Body) }

var (
	escaper   = strings.NewReplacer(`\`, `\\`, ":", `\c`, "\n", `\n`, "\r", `\r`)
	unescaper = strings.NewReplacer(`\\`, `\`, `\c`, ":", `\n`, "\n", `\r`, "\r")
)

// Encode returns the bytes of the frames.
func Encode(frames ...Frame) (b []byte) {
	for _, f := range frames {
		b = fmt.Appendln(b, f.Command)
		for _, name := range slices.Sorted(maps.Keys(f.Headers)) {
			b = fmt.Appendf(b, "%s:%s\n", escaper.Replace(name), escaper.Replace(f.Headers[name]))
		}
		b = fmt.Appendf(b, "\n%s\x00", f.Body)
	}
	return b
}

// Client is a connection to a broker.
type Client struct {
	net.Conn
	// Messages has the MESSAGE frames that arrived while Reply was waiting.
	Messages []Frame
	in       *bufio.Reader
}

// On returns a client that has not sent anything yet.
func On(conn net.Conn) *Client { return &Client{Conn: conn, in: bufio.NewReader(conn)} }

// Connect logs in with STOMP 1.2, unless the headers say otherwise, and returns the reply.
func (c *Client) Connect(headers ...string) (Frame, error) {
	if err := c.Post(New("CONNECT", append([]string{"accept-version:1.2"}, headers...)...)); err != nil {
		return Frame{}, err
	}
	return c.Reply()
}

// Post writes frames.
func (c *Client) Post(frames ...Frame) error {
	_, err := c.Write(Encode(frames...))
	return err
}

// Do writes a frame, and waits for its receipt.
func (c *Client) Do(f Frame) error {
	f.Headers["receipt"] = "r"
	if err := c.Post(f); err != nil {
		return err
	}
	_, err := c.Reply()
	return err
}

// Reply returns the next frame that is not a MESSAGE.
func (c *Client) Reply() (Frame, error) {
	for {
		f, err := c.Next()
		if f.Command != "MESSAGE" || err != nil {
			return f, err
		}
		c.Messages = append(c.Messages, f)
	}
}

// Message returns the first of Messages, or else the next frame, which must be a MESSAGE.
func (c *Client) Message() (Frame, error) {
	if len(c.Messages) > 0 {
		f := c.Messages[0]
		c.Messages = c.Messages[1:]
		return f, nil
	}
	f, err := c.Next()
	if err == nil && f.Command != "MESSAGE" {
		err = f
	}
	return f, err
}

// Next reads a frame. It returns an ERROR frame as both results.
func (c *Client) Next() (Frame, error) {
	f, err := c.head()
	if err != nil {
		return f, err
	}
	length, _ := strconv.Atoi(f.Headers["content-length"])
	counted := make([]byte, length)
	if _, err := io.ReadFull(c.in, counted); err != nil {
		return f, err
	}
	rest, err := c.in.ReadString(0)
	f.Body = string(counted) + strings.TrimSuffix(rest, "\x00")
	switch {
	case err != nil:
	case length > 0 && len(f.Body) != length:
		err = fmt.Errorf("%s has %d bytes, but the content-length %d", f.Command, len(f.Body), length)
	case f.Command == "ERROR":
		err = f
	}
	return f, err
}

func (c *Client) head() (Frame, error) {
	f := New("")
	for {
		line, err := c.in.ReadString('\n')
		line = strings.TrimSuffix(line, "\n")
		name, value, ok := strings.Cut(line, ":")
		name = unescaper.Replace(name)
		switch _, repeated := f.Headers[name]; {
		case err != nil:
			return f, err
		case f.Command == "":
			f.Command = line
		case line == "":
			return f, nil
		case !ok || strings.Contains(line, "\x00"):
			return f, fmt.Errorf("%s has the malformed header %q", f.Command, line)
		case !repeated:
			f.Headers[name] = unescaper.Replace(value)
		}
	}
}
