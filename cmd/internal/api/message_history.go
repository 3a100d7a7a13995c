package api

// MessageSearch selects messages in a vhost's history. A message must meet all conditions that are
// set. It is the query of GET /api/message-history/VHOST.
type MessageSearch struct {
	ID            string `json:"id,omitempty"`
	CorrelationID string `json:"correlation_id,omitempty"`
	DedupID       string `json:"dedup_id,omitempty"`
	TraceID       string `json:"trace_id,omitempty"`
	Header        string `json:"header,omitempty"` // NAME=VALUE
	RoutingKey    string `json:"routing_key,omitempty"`
	Exchange      string `json:"exchange,omitempty"`  // "amq.default" for the default exchange
	Topic         string `json:"topic,omitempty"`     // an MQTT topic or filter
	Address       string `json:"address,omitempty"`   // a STOMP destination or an AMQP 1.0 address
	Publisher     string `json:"publisher,omitempty"` // a user, client id, session id or connection
	ClientID      string `json:"client_id,omitempty"` // of the publisher or a recipient
	Queue         string `json:"queue,omitempty"`
	Outcome       string `json:"outcome,omitempty"` // kinds of event, separated by commas
	Since         int64  `json:"since,omitempty"`   // Unix ms; 0 for the start of the history
	Until         int64  `json:"until,omitempty"`   // Unix ms; 0 for now
	Limit         int    `json:"limit,omitempty"`
	After         string `json:"after,omitempty"` // MessageHistory.Next of the previous page
	Bodies        bool   `json:"bodies,omitempty"`
	Destinations  bool   `json:"destinations,omitempty"` // asks for FoundMessage.Destinations
}

// Texts returns the fields that are strings, by the names of their query parameters.
func (s *MessageSearch) Texts() map[string]*string {
	return map[string]*string{
		"id": &s.ID, "correlation_id": &s.CorrelationID, "dedup_id": &s.DedupID, "trace_id": &s.TraceID, "header": &s.Header,
		"routing_key": &s.RoutingKey, "queue": &s.Queue, "outcome": &s.Outcome, "after": &s.After,
		"exchange": &s.Exchange, "topic": &s.Topic, "address": &s.Address, "publisher": &s.Publisher, "client_id": &s.ClientID,
	}
}

// MessageHistory is the result of a search.
type MessageHistory struct {
	Vhost      string         `json:"vhost"`
	Conditions string         `json:"conditions"` // what was searched for, for people
	Messages   []FoundMessage `json:"messages"`
	From       int64          `json:"from"` // the searched time, in Unix ms
	Until      int64          `json:"until"`
	// Complete means that all of the requested time was searched, and that no further message matches.
	Complete bool     `json:"complete"`
	Gaps     []string `json:"gaps"`           // the parts that were not searched, each with the reason
	Next     string   `json:"next,omitempty"` // set if more messages match; pass it as "after"
	// Restricted means that only the queues that the caller may read were searched.
	Restricted bool `json:"restricted"`
	// LimitedBy says why the history reaches no further back than From, and Remedy explains that for
	// people. They are empty if nothing is older, or if the search was asked to begin there.
	LimitedBy string `json:"limited_by,omitempty"`
	Remedy    string `json:"remedy,omitempty"`
	Hint      string `json:"hint,omitempty"` // advice on the search's terms, if nothing was found
}

// FoundMessage is one publish with its timeline.
type FoundMessage struct {
	Ref           string         `json:"ref"` // identifies the message in its cluster, for a Republish
	ID            string         `json:"id"`
	CorrelationID string         `json:"correlation_id"`
	Exchange      string         `json:"exchange"`
	RoutingKey    string         `json:"routing_key"`
	Bytes         uint64         `json:"bytes"` // of the body
	Events        []MessageEvent `json:"events"`
	Now           []MessageEvent `json:"now"`               // the places that still hold the message
	Notes         []string       `json:"notes"`             // the parts of the timeline or the content that are missing
	Message       *Message       `json:"message,omitempty"` // properties and body, if they were requested
	// Destinations, if requested, has the queues that have lost the message, or in which it ended with the
	// searched outcome. "" stands for the exchange of a message that has reached no queue.
	Destinations []string `json:"destinations,omitempty"`
}

// MessageEvent is one step of a message's timeline.
type MessageEvent struct {
	Time  int64  `json:"time"` // Unix ms, by the cluster's clock
	Kind  string `json:"kind"`
	Queue string `json:"queue,omitempty"`
	Text  string `json:"text"` // the event and its cause, for people
	// Handle is set in FoundMessage.Now if a MessageSelection can select this copy of the message.
	Handle string `json:"handle,omitempty"`
	// The remaining fields name the client. They are empty if the broker acted.
	User       string `json:"user,omitempty"`
	Consumer   string `json:"consumer,omitempty"`
	Connection string `json:"connection,omitempty"`
	Client     string `json:"client,omitempty"` // the connection's own name
	Session    string `json:"session,omitempty"`
}

// SearchProgress is a line of the response to a search with ?progress=true. The last line has
// Result or Error.
type SearchProgress struct {
	Progress string          `json:"progress,omitempty"`
	Result   *MessageHistory `json:"result,omitempty"`
	Error    string          `json:"error,omitempty"`
}

// Republish is the body of POST /api/message-history/VHOST/republish.
type Republish struct {
	Refs    []string `json:"refs"`
	Since   int64    `json:"since,omitempty"`    // is ignored
	ToQueue string   `json:"to_queue,omitempty"` // for all messages, whether or not it has lost them
	// Destinations has one of FoundMessage.Destinations for each of Refs, which then lists a message once for
	// each. Without it and ToQueue, a message returns to all queues that have lost it.
	Destinations []string `json:"destinations,omitempty"`
	// Run is a random text. Requests with the same one publish a message only once, and each counts it.
	Run string `json:"run,omitempty"`
	// Records, if set, has the stored form of each message of Refs, from a backup. Only an
	// administrator may set it.
	Records [][]byte `json:"records,omitempty"`
	// Former, if set, has the state of each of Records in its destination.
	Former []FormerState `json:"former,omitempty"`
	// SkipMissing skips a message whose content has left the history, instead of stopping at it.
	SkipMissing bool `json:"skip_missing,omitempty"`
	// SkipRepeated skips a message that was republished before, and a copy that has not been lost.
	SkipRepeated bool `json:"skip_repeated,omitempty"`
}

// FormerState says how a message in a queue differed from the message that was published.
type FormerState struct {
	Lifetime int64      `json:"lifetime,omitempty"` // the milliseconds that it had left when it was removed
	Shown    *ShownHead `json:"shown,omitempty"`    // set for a dead letter, and for a message that was delayed
}

// ShownHead is a message without its body, as a consumer of AMQP 0-9-1 gets it.
type ShownHead struct {
	Exchange   []byte `json:"exchange"`
	RoutingKey []byte `json:"routing_key"`
	Properties []byte `json:"properties"`
}

// Republished is the response to a Republish. The first Count messages were routed and confirmed,
// or skipped as requested. Without an Error, a further request may send the others.
type Republished struct {
	Count    int    `json:"count"`
	Missing  int    `json:"missing,omitempty"`  // skipped because of SkipMissing
	Repeated int    `json:"repeated,omitempty"` // skipped because of SkipRepeated
	NotLost  int    `json:"not_lost,omitempty"` // skipped because they have no destination
	Error    string `json:"error,omitempty"`    // why the next message has failed
}
