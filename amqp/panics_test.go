package amqp_test

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/panics"
)

func TestArraysOfEveryKindAreDeliveredAndAnswered(t *testing.T) {
	for _, value := range awkwardValues {
		links, messages := conversation10(value)
		answers, recovered := converse(t, unchanged, links, messages)
		if n := bytes.Count(answers, amqp10.Append(nil, value)); n != 2 || len(recovered) > 0 {
			t.Errorf("%#v came back %d times, want in the delivery and in the response; panics: %+v", value, n, recovered)
		}
	}
}

// panickyConn panics in one of the calls of Read and Write.
type panickyConn struct {
	net.Conn
	left *atomic.Int32
}

func (c panickyConn) count() {
	if c.left.Add(-1) == 0 {
		panic("injected")
	}
}

func (c panickyConn) Read(b []byte) (int, error) {
	c.count()
	return c.Conn.Read(b)
}
func (c panickyConn) Write(b []byte) (int, error) {
	c.count()
	return c.Conn.Write(b)
}

// converse runs in a synctest bubble, which fails the test if a goroutine leaks.
func TestAPanicAtAnyPointEndsTheConnectionAndReleasesIt(t *testing.T) {
	links, messages := conversation10(amqp10.Timestamp(time.Second))
	for call := int32(1); ; call++ {
		var left atomic.Int32
		left.Store(call)
		_, recovered := converse(t, func(nc net.Conn) net.Conn { return panickyConn{nc, &left} }, links, messages)
		if left.Load() > 0 {
			if call < 6 {
				t.Errorf("the conversation has only %d calls", call)
			}
			return
		}
		if recovered[panics.Connection].Count != 1 {
			t.Errorf("call %d: recorded %+v", call, recovered)
		}
	}
}
