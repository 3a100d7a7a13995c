package endpoint

import (
	"errors"
	"io"

	"github.com/understudy-mq/understudy/session"
)

var _ session.Abandoner = (*Conn)(nil)

// Abandoned implements session.Abandoner.
func (c *Conn) Abandoned() bool {
	why := c.closedFor.Load()
	return (why == nil || why.Taken) && c.departure.Load() == nil
}

// noteHangUp takes it as an answer if a client closes its socket in order after it was told of a takeover.
// Some libraries, such as pika, send no reply. MQTT requires every takeover to succeed, so its clients are
// left out. err has ended the reading, and the writer has stopped.
func (c *Conn) noteHangUp(s Session, err error) {
	if why := c.closedFor.Load(); why != nil && why.Taken && errors.Is(err, io.EOF) && c.subscriber == nil && c.protocol.Sender.Closed() {
		s.Answered()
	}
}
