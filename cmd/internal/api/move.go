package api

// Move is the body of POST /api/queues/VHOST/NAME/move. It gives a destination (To or Back) for the
// queue's ready messages. A message moves only if it matches all the other fields.
type Move struct {
	To      string   `json:"to"`      // move to this queue of the same vhost
	Back    bool     `json:"back"`    // return each message to the queue that first dead-lettered it
	Numbers []uint64 `json:"numbers"` // only these messages; empty for all
	Reason  string   `json:"reason"`  // only messages first dead-lettered for this reason; "" for any
	From    string   `json:"from"`    // only messages first dead-lettered by this queue; "" for any
	Until   uint64   `json:"until"`   // only messages up to this number; 0 for all that are queued now
}

// NumbersMax is the maximum number of messages that a move request may select individually.
const NumbersMax = 10_000

// Moved is the response to Move. With ?dry-run=true it predicts the result, and nothing is moved.
type Moved struct {
	Messages int       `json:"messages"`
	Queues   []MovedTo `json:"queues"`
	// More means that the request ran out of time. Repeat it with Until set, until More is false.
	More  bool   `json:"more"`
	Until uint64 `json:"until"`
}

// MovedTo counts the messages with one destination queue and one first dead-letter reason.
type MovedTo struct {
	Name     string `json:"name"`   // "" for messages that cannot go back because they are not dead letters
	Reason   string `json:"reason"` // "" for messages that are not dead letters
	Messages int    `json:"messages"`
	Left     int    `json:"left"`          // messages that were not moved
	Why      string `json:"why,omitempty"` // why those messages were not moved
}
