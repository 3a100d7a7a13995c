package api

// Move is the body of POST /api/queues/VHOST/NAME/move. It gives a destination (To, Back or Purge) for the queue's
// ready messages and waiting dead letters. A message moves only if it matches all the other fields.
type Move struct {
	To      string   `json:"to"`                // move to this queue of the same vhost
	Back    bool     `json:"back"`              // return each message to the queue that gave it up
	Purge   bool     `json:"purge,omitempty"`   // delete the messages
	Numbers []uint64 `json:"numbers"`           // only these messages; empty for all
	Reason  string   `json:"reason"`            // only messages that were given up for this reason; "" for any
	From    string   `json:"from"`              // only messages that this queue gave up; "" for any
	Preview string   `json:"preview,omitempty"` // only the messages of the response that had this value
	Until   uint64   `json:"until"`             // only messages up to this number; 0 for all that are queued now
	Brief   bool     `json:"-"`                 // stop soon, because the request is a poll
}

// NumbersMax is the maximum number of messages that a move request may select individually.
const NumbersMax = 10_000

// Moved is the response to Move. With ?dry-run=true it predicts the result, and nothing is moved.
type Moved struct {
	Messages int       `json:"messages"` // in this request, as are those in Queues
	Queues   []MovedTo `json:"queues"`
	// More means that the request ran out of time. Repeat it with Preview set, until More is false.
	More    bool   `json:"more"`
	Until   uint64 `json:"until"`
	Total   int    `json:"total"` // the messages of all requests with this Preview, even if their responses were lost
	Preview string `json:"preview"`
}

// MovedTo counts the messages with one destination queue and one reason for which they were given up.
type MovedTo struct {
	Name     string `json:"name"`   // "" for messages that cannot go back because they are not dead letters
	Reason   string `json:"reason"` // "" for messages that are not dead letters
	Messages int    `json:"messages"`
	Left     int    `json:"left"`          // messages that were not moved
	Why      string `json:"why,omitempty"` // why those messages were not moved
}
