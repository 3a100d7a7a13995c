package restoreplan

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/core/message"
)

// Plan is a vhost of a backup, without the contents of its messages. It takes about 50 bytes for
// each message in a queue. Set the first fields, and then pass it to View.Salvage.
type Plan struct {
	// Expire keeps the times at which messages expire. Otherwise the restored messages never expire,
	// and the maximum age of a stream counts from the restore.
	Expire bool
	Now    int64 // the time of the restore, Unix ms
	// OwnPattern, unless it is empty, replaces the pattern of the policies that apply to the vhost itself.
	OwnPattern string

	// View.Salvage fills the other fields.
	Found    Counts
	Topology []Item // in the order of the restore
	Bindings []Item
	Limits   entry.VhostLimit
	Queues   []*Queue
	ByName   map[string]*Queue
	Messages []Message
	Transit  []Transit
	Received map[[2]uint64]uint64 // the last sequence of a pull, by the groups of origin and destination
	Parts    map[uint64][]message.Part
	shared   map[string]string // equal histories share their memory
	Others   []Unread          // delayed and retained messages
	Streams  []Stream
}

// Counts says which objects a restore brings back, and which of them need attention.
type Counts struct {
	Queues, Exchanges, Bindings, Policies int
	Sessions                              int // named sessions, which are left out

	Messages       uint64 // in queues, including those that were unacknowledged
	Unacknowledged uint64
	Streamed       uint64
	Retained       uint64
	Delayed        uint64 // at delayed exchanges
	Expiring       uint64 // queued and retained messages that had a TTL
	Expired        uint64 // the part of Expiring whose TTL has passed
	Letters        uint64 // dead letters on their way, which return to their queues
	LostLetters    uint64 // dead letters whose queue was deleted, which are left out

	Exclusive  []string // exclusive queues with messages, which become ordinary queues
	AutoDelete []string // auto-delete queues with messages
	Aging      []string // streams with a maximum age
}

// Queue sums up a queue over the fragments of its vhost.
type Queue struct {
	Name       string
	Declare    Item
	Paused     bool
	Exclusive  bool
	AutoDelete bool
	Length     int64
}

// left reports whether the restore leaves the queue out: no client would use an empty exclusive queue.
func (q *Queue) left() bool { return q.Exclusive && q.Length == 0 }

// Message is a message in one queue.
type Message struct {
	Number  uint64
	Loc     message.Loc
	Size    uint32
	Group   uint32
	Queue   *Queue
	History string
}

// Transit is a message on its way to another fragment, which may have received it already.
type Transit struct {
	Message
	To, Sequence uint64
}

// Unread is an item whose content is yet to be read.
type Unread struct {
	Item
	Group  uint64
	Record message.Part
	Parts  []message.Part // of a large body
}

// Stream is a stream, whose messages are yet to be read.
type Stream struct {
	Name          string
	Group, Number uint64
	Ages          bool
	Segments      []Segment // the last is the open one
	Positions     []positions.Row
}

// Segment has the offsets from First to before Next, whose messages take Bytes.
type Segment struct{ First, Next, Bytes uint64 }

// Expiry counts a message that expires at a time, and returns the time that the restore gives it.
func (s *Plan) Expiry(at int64) int64 {
	if at == 0 {
		return 0
	}
	s.Found.Expiring++
	if at <= s.Now {
		s.Found.Expired++
	}
	if !s.Expire {
		return 0
	}
	return at
}

// sharedHistories is the number of recent histories that later messages may share.
const sharedHistories = 1024

// Share returns a history as a string, which an equal recent one may already have.
func (s *Plan) Share(history []byte) string {
	text, known := s.shared[string(history)]
	if known {
		return text
	}
	if s.shared == nil || len(s.shared) >= sharedHistories {
		s.shared = map[string]string{}
	}
	text = string(history)
	s.shared[text] = text
	return text
}

// settleTransit keeps the messages on their way between fragments that have not arrived.
func (s *Plan) settleTransit() {
	for _, x := range s.Transit {
		if x.Sequence > s.Received[[2]uint64{uint64(x.Group), x.To}] {
			s.Messages = append(s.Messages, x.Message)
		} else {
			x.Queue.Length--
		}
	}
	s.Transit = nil
}

// Counts describes the restore. Call it after the last View.Salvage.
func (s *Plan) Counts() Counts {
	s.settleTransit()
	c := s.Found
	c.Messages = uint64(len(s.Messages))
	c.Bindings = len(s.Bindings)
	names := func(matches func(*Queue) bool) (list []string) {
		for _, q := range s.Queues {
			if !q.left() && matches(q) {
				list = append(list, q.Name)
			}
		}
		slices.Sort(list)
		return list
	}
	c.Queues = len(names(func(*Queue) bool { return true }))
	c.Exclusive = names(func(q *Queue) bool { return q.Exclusive })
	c.AutoDelete = names(func(q *Queue) bool { return q.AutoDelete && q.Length > 0 })
	for _, x := range s.Streams {
		if x.Ages {
			c.Aging = append(c.Aging, x.Name)
		}
	}
	return c
}
