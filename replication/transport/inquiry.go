package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// An inquiry is one question and its answer, on a connection of its own. Neither side has to be a
// member of a cluster, so nodes use inquiries to find their cluster.

const (
	inquiryBytesMax = 256 << 10        // of a question or an answer
	inquiryTime     = 30 * time.Second // to compute and send an answer
)

var errNoInquiries = errors.New("this node takes no part in discovery")

// Inquire sends a question to Options.Inquired of the node at an address, and returns the answer.
func (t *Transport) Inquire(ctx context.Context, address string, question []byte) ([]byte, error) {
	conn, err := t.connectTo(ctx, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	answer, err := t.exchange(conn, question)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("no reply: %w", ctx.Err())
	}
	return answer, err
}

func (t *Transport) exchange(conn net.Conn, question []byte) ([]byte, error) {
	if _, err := io.WriteString(conn, magic); err != nil {
		return nil, err
	}
	hello := Hello{Address: t.opts.Advertise, role: roleInquiry}
	for _, f := range []Frame{{Kind: kindHello, Payload: hello.encode()}, {Kind: Ask, Payload: question}} {
		if err := writeFrame(conn, f); err != nil {
			return nil, err
		}
	}
	fr := newFrameReader(conn)
	fr.limit = inquiryBytesMax
	switch f, err := fr.next(); {
	case err != nil:
		return nil, fmt.Errorf("no reply: %w", err)
	case f.Kind == kindRefusal:
		return nil, fmt.Errorf("%w: %s", errPeerRefuses, f.Payload)
	case f.Kind != Tell:
		return nil, errUnexpected
	default:
		return f.Payload, nil
	}
}

// takeInquiry answers the question that follows an inquiry's hello.
func (t *Transport) takeInquiry(conn net.Conn, h Hello, fr *frameReader) error {
	fr.limit = inquiryBytesMax
	f, err := fr.next()
	switch {
	case err != nil:
		return err
	case f.Kind != Ask:
		return errUnexpected
	case t.opts.Inquired == nil:
		return writeFrame(conn, Frame{Kind: kindRefusal, Payload: []byte(errNoInquiries.Error())})
	}
	t.callers.note(h.Address, conn.RemoteAddr())
	if err := conn.SetDeadline(time.Now().Add(inquiryTime)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(t.ctx, inquiryTime)
	defer cancel()
	answer := t.opts.Inquired(ctx, f.Payload)
	if answer == nil {
		return writeFrame(conn, Frame{Kind: kindRefusal, Payload: []byte(errNoInquiries.Error())})
	}
	return writeFrame(conn, Frame{Kind: Tell, Payload: answer})
}
