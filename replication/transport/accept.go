package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// errCrowded is logged when incoming connections exceed Options.ConnectionsMax.
var errCrowded = errors.New("the open file limit is reached; raise it (ulimit -n, or LimitNOFILE= of a systemd service)")

func (t *Transport) accept() {
	for {
		conn, err := t.listener.Accept()
		if err != nil {
			if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			if suppressed, say := t.incomingErrors(0).tell(err, time.Now()); say {
				t.opts.Logger.Warn("cannot accept a peer", "error", err, "failures_before", suppressed)
			}
			task.Sleep(t.ctx, backoffMin)
			continue
		}
		if t.accepted.Len() >= t.opts.ConnectionsMax && t.accepted.Displace(conn.RemoteAddr()) == nil {
			if suppressed, say := t.incomingErrors(0).tell(errCrowded, time.Now()); say {
				t.opts.Logger.Warn("peer connection refused", "error", errCrowded,
					"remote", conn.RemoteAddr(), "failures_before", suppressed)
			}
			_ = conn.Close()
			continue
		}
		place := t.accepted.Enter(conn)
		t.wait.Go(func() {
			defer panics.Recover(t.opts.Logger, panics.Peer, nil)
			defer place.Leave()
			t.incoming(conn, place)
		})
	}
}

func (t *Transport) incoming(accepted net.Conn, place *fair.Place) {
	defer accepted.Close()
	stop := context.AfterFunc(t.ctx, func() { _ = accepted.Close() })
	defer stop()
	var h Hello
	var fr *frameReader
	conn, err := t.secure(accepted)
	if err == nil {
		h, fr, err = t.receive(conn)
	}
	if err == nil && h.role == roleInquiry { // the caller may be a stranger, so its connection can be displaced
		err = t.takeInquiry(conn, h, fr)
	} else if err == nil {
		place.SetBusy()
		switch h.role {
		case roleStream:
			err = t.takeStream(conn, h.From, fr)
		case roleDetour:
			err = t.forward(conn, fr)
		default:
			t.dialBack(h)
			err = t.takeFrames(&ponger{conn: conn, bulk: h.role == roleBulk, traffic: &t.traffic}, h.From, fr)
		}
	}
	if hungUp(err) && fr != nil {
		t.opts.Logger.Debug("peer disconnected", "peer", h.From)
		if h.role == roleUrgent && t.opts.HungUp != nil && t.ctx.Err() == nil {
			t.opts.HungUp(h.From)
		}
		return
	}
	if err == nil || t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
		return
	}
	failures, now := t.incomingErrors(h.From), time.Now()
	if suppressed, say := failures.tell(err, now); say {
		t.opts.Logger.Log(t.ctx, failures.level(err, now), "peer connection closed",
			"peer", h.From, "remote", accepted.RemoteAddr(), "error", err, "failures_before", suppressed)
	}
}

func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}

func (t *Transport) takeFrames(pongs *ponger, from uint64, fr *frameReader) error {
	fr.r = pongs
	sender := t.peer(from)
	for skipped := false; ; {
		f, err := fr.next()
		if err != nil {
			return err
		}
		if sender == nil || sender.ctx.Err() != nil { // it has not been a peer yet, or was removed
			sender = t.peer(from)
		}
		cut := sender != nil && sender.cut()
		switch {
		case skipped && !cut: // the sender repeats lost frames only on a new connection
			err = errSkipped
		case f.Kind == kindPing:
			err = t.answerPing(pongs, f)
		case f.Kind < Raft || f.Kind >= kindsEnd:
			err = errUnexpected
		case cut:
			skipped = true
		default:
			err = t.pass(from, f)
		}
		if err != nil {
			return err
		}
	}
}

func (t *Transport) pass(from uint64, f Frame) error {
	if f.Kind == Append {
		if err := t.adoptClusterOf(from); err != nil {
			return err
		}
	}
	return t.opts.Receive(from, f)
}
