package api

// Move is the body of POST /api/queues/VHOST/NAME/move: what to do with ready messages of the
// queue. All that it says has to hold for a message that moves.
type Move struct {
	To      string   `json:"to"`      // another queue of the vhost, or
	Back    bool     `json:"back"`    // each to the queue that it first died in
	Numbers []uint64 `json:"numbers"` // those messages; none for all
	Reason  string   `json:"reason"`  // dead letters that first died of that; "" for any
	From    string   `json:"from"`    // dead letters that first died in that queue; "" for any
	Until   uint64   `json:"until"`   // messages up to that number; 0 for those that are there now
}

// NumbersMax bounds Move.Numbers.
const NumbersMax = 10_000

// Moved is the answer. With ?dry-run=true it says what would be, and nothing has moved.
type Moved struct {
	Messages int       `json:"messages"`
	Queues   []MovedTo `json:"queues"`
	// More says that there was no time for all: the same may be asked again, with Until, until it is
	// false.
	More  bool   `json:"more"`
	Until uint64 `json:"until"`
}

// MovedTo is what has gone to one queue, of the messages that first died of one thing.
type MovedTo struct {
	Name     string `json:"name"`   // "" of messages that are no dead letters, and have nowhere to go back to
	Reason   string `json:"reason"` // "" of those, too
	Messages int    `json:"messages"`
	Left     int    `json:"left"`          // that stay where they are
	Why      string `json:"why,omitempty"` // they do
}
