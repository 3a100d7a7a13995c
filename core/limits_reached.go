package core

import "fmt"

// Limits counts how often the machine has reached each limit at which it cannot refuse a client.
// The Text of each names the object concerned. Like all of Work, it is not replicated state.
type Limits struct {
	PatternSteps Overrun // matching a policy's pattern against a name reached the work limit
	LikeSteps    Overrun // evaluating a binding's selector reached the work limit
	Annotations  Overrun // a delivery was settled without its annotations
	SessionIDs   Overrun // a session forgot deduplication ids as soon as it had recorded them
	GroupIDs     Overrun // the group forgot deduplication ids to make room
	ExchangeKeys Overrun // a vhost forgot a key of a deduplicating exchange to make room
	InFlight     Overrun // deliveries to a named session were paused
	Incarnations Overrun // a session forgot the oldest client process that it had to refuse
	Retained     Overrun // a message was not retained
	Traces       Overrun // a message is no longer traced

	// These count the refusals at the users' quotas, which only an operator can raise.
	ParkedSessions Overrun
	Wills          Overrun
	UserRetained   Overrun

	Bookmarks Overrun // a session forgot the position of an ended stream reader
}

// noteLimit counts a limit that an object of the vhost has reached.
func (v *vhost) noteLimit(o *Overrun, kind, name string) {
	v.noteOverrun(o, fmt.Sprintf("%s '%s' in vhost '%s'", kind, name, v.Name))
}

// noteQueueLimit records that a queue has reached a limit. If the queue has been deleted, the
// record names its vhost instead.
func (v *vhost) noteQueueLimit(o *Overrun, kind string, id uint32) {
	if q := v.queue[id]; q != nil {
		v.noteLimit(o, kind, q.Name)
	} else {
		v.noteVhostLimit(o)
	}
}

func (v *vhost) noteVhostLimit(o *Overrun) {
	v.noteOverrun(o, "vhost '"+v.Name+"'")
}
