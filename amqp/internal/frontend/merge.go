package frontend

import (
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/session"
)

// Merge passes the arguments of endpoint.Sender.Send on in the order in which they were queued.
// sendEvents gets each run of events between two notices, which may be empty. A call for each run,
// and not for each event, keeps indirect calls off the path of a delivery.
func Merge(events []session.Event, notices []endpoint.Notice, sendEvents func([]session.Event), sendNotice func(frame any)) {
	from := 0
	for _, n := range notices {
		sendEvents(events[from:n.At])
		sendNotice(n.Frame)
		from = n.At
	}
	sendEvents(events[from:])
}
