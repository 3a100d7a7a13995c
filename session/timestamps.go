package session

import (
	"time"

	"github.com/understudy-mq/understudy/core/message"
)

// Timestamps says whether published messages get the time of their arrival, in the property
// timestamp and the header message.HeaderReceived.
type Timestamps uint8

// The values of Timestamps.
const (
	TimestampsOff Timestamps = iota
	TimestampsAdd            // keeps each of the two values that the publisher has set
	TimestampsOverwrite
)

// stamp returns a copy of rec with its time of arrival, or an error if the copy exceeds a limit.
// The sections of an AMQP 1.0 message stay unchanged.
func (t Timestamps) stamp(rec *message.Record, now time.Time) (*message.Record, *Error) {
	p, err := message.ParseProperties(rec.Properties)
	if err != nil {
		return nil, invalid("cannot add a timestamp to the message: %v", err)
	}
	if t == TimestampsOverwrite || !p.Has(message.PropTimestamp) {
		p.Set |= message.PropTimestamp
		p.Timestamp = message.Timestamp(now.Unix())
	}
	const addedBytes = 64 // room for the property and the header
	size := len(rec.Properties) + addedBytes
	list := message.AppendProperties(make([]byte, 0, size), &p)
	if t == TimestampsOverwrite || rec.Form != message.FormAMQP091 { // as in RabbitMQ, an application property is not kept
		list = message.CutHeaders(list, nil, func(key, _ []byte) bool { return string(key) == message.HeaderReceived })
	}
	if message.Header(list, message.HeaderReceived) == nil {
		list = message.AppendWithNumber(make([]byte, 0, size), list, message.HeaderReceived, now.UnixMilli())
	}
	if err := message.CheckProperties(list); err != nil {
		return nil, invalid("cannot add a timestamp to the message: %v: send fewer headers", err)
	}
	stamped := *rec
	stamped.Properties = list
	return &stamped, ValidateMessage(&stamped)
}
