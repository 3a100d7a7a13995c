package exact

// Subject is what a Query asks about.
type Subject uint8

// The subjects of a query.
const (
	AboutQueue         Subject = iota + 1 // Name
	AboutExchange                         // Name
	AboutBindings                         // from the exchange Name to Other, which is a queue if Flag is set
	AboutBindingsTo                       // the queue Name
	AboutPublishing                       // to the exchange Name, with the routing key Other
	AboutImpersonating                    //
	AboutAPI                              // the method Name and the path Other, with a Body
	AboutStream                           // up to Count messages of a Channel's stream from Offset on; Flag waits for one
)

// Query asks a tunnel's node a question. It is not input, and its Answer is not output, so neither waits for a mark.
type Query struct {
	ID          uint64
	About       Subject
	Name, Other string
	Flag        bool
	Channel     uint16
	Offset      uint64
	Count       uint32
	Body        []byte
	Bytes       uint32 // the size of a stream's messages at which the answer ends; 0 for no limit
}

// Kind implements Frame.
func (*Query) Kind() Kind { return KindQuery }

func (x *Query) code(c *Coder) {
	c.Numbers(&x.ID, &x.Offset)
	Small(c, &x.About)
	Small(c, &x.Channel)
	Small(c, &x.Count)
	c.Flags(&x.Flag)
	c.Text(&x.Name)
	c.Text(&x.Other)
	c.Bytes(&x.Body)
	Small(c, &x.Bytes)
}

// Repeatable reports whether the query may be sent again after the loss of its node.
func (x *Query) Repeatable() bool { return x.About != AboutAPI || x.Name == "GET" }

// Revocation is the ID of an Answer without a Query. It says that the earlier answers about permissions may be outdated.
const Revocation = 0

// Answer answers the Query with its ID.
type Answer struct {
	ID     uint64
	Yes    bool   // the object exists, or the user may impersonate
	Text   string // why the user may not publish, or why a stream cannot be read
	Status uint32 // of the API's response
	Body   []byte

	Queue    Queue
	Bindings []Binding
	Messages []Streamed
}

// Queue describes a queue. It is zero if the user has no permission for that queue.
type Queue struct {
	Type, Leader                           string
	Replicas                               []string
	Durable, Exclusive, AutoDelete, Stream bool
	Arguments                              []byte
	Ready, Consumers, Published            uint64
}

// Binding is a binding of a queue or an exchange.
type Binding struct {
	Source, Key string
	Arguments   []byte
}

// Streamed is a message of a stream.
type Streamed struct {
	Offset uint64
	Message
	Body []byte
}

// Kind implements Frame.
func (*Answer) Kind() Kind { return KindAnswer }

func (x *Answer) code(c *Coder) {
	q := &x.Queue
	c.Numbers(&x.ID, &q.Ready, &q.Consumers, &q.Published)
	c.Flags(&x.Yes, &q.Durable, &q.Exclusive, &q.AutoDelete, &q.Stream)
	Small(c, &x.Status)
	c.Text(&x.Text)
	c.Bytes(&x.Body)
	c.Text(&q.Type)
	c.Text(&q.Leader)
	List(c, &q.Replicas, c.Text)
	c.Bytes(&q.Arguments)
	List(c, &x.Bindings, func(b *Binding) {
		c.Text(&b.Source)
		c.Text(&b.Key)
		c.Bytes(&b.Arguments)
	})
	List(c, &x.Messages, func(m *Streamed) {
		c.Numbers(&m.Offset)
		m.Message.code(c)
		c.Bytes(&m.Body)
	})
}
