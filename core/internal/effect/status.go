package effect

// SessionState is whether an attach created, resumed or took over its session.
type SessionState uint8

// The ways in which an attach can have obtained its session.
const (
	StateNew       SessionState = iota // made by this attachment
	StateResumed                       // the session had no connection
	StateTakenOver                     // it was attached to another connection, which has lost it
)

func (s SessionState) String() string { return [...]string{"new", "resumed", "taken-over"}[s] }

// SessionStatus describes a session to its client. It is the reply to a command in the log, so it
// reflects all earlier commands, even if the node's replica was behind when the client asked.
type SessionStatus struct {
	State        SessionState
	Expiry       uint32 // seconds
	KeepInFlight bool
	InFlight     int // deliveries that await a settlement
	Released     int // deliveries that the newest attach took from the session
	Channels     []ChannelStatus
	Publishers   []PublisherStatus
}

// ChannelStatus is a channel that has been used since the session was made.
type ChannelStatus struct {
	Number   uint16
	Highest  uint64   // the highest delivery tag so far
	InFlight []uint64 // tags of unsettled deliveries; at most statusTagsMax per session
}

// PublisherStatus is a publisher that numbers its messages.
type PublisherStatus struct {
	Name string
	Last uint64 // highest sequence seen
}
