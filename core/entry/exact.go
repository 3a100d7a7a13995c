package entry

// These kinds need feature.ExactResume.
const (
	KindAttachExact Kind = iota + KindDrain + 1
	KindAdvance
	KindEcho
)

// ExactPrefix starts the key of an exact session: a session whose next connection continues precisely
// where the last one ended. No client can request such a key for a named session.
const ExactPrefix = "exact\u00a0"

// AttachExact creates an exact session, or resumes one. With ExpectResume it creates none, except as
// HasAllInput says.
type AttachExact struct {
	AttachOwned
	Attempt uint64 // rises with each try of the client, so that a delayed one cannot take the session back

	// Received is the number of the last effect that the client has, from a cluster of this Generation.
	Received   uint64
	Generation uint64

	NewestGeneration uint64 // a cluster of an older generation refuses the attach

	// HasAllInput lets a newer generation create the session, if the standby never received it. Group and
	// Session are those of the last attach.
	HasAllInput    bool
	Group, Session uint64
}

// Kind implements Command.
func (*AttachExact) Kind() Kind { return KindAttachExact }

func (x *AttachExact) code(c *coder) {
	x.AttachOwned.code(c)
	c.u64(&x.Attempt)
	c.u64(&x.Received)
	c.u64(&x.Generation)
	c.u64(&x.NewestGeneration)
	c.boolean(&x.HasAllInput)
	c.u64(&x.Group)
	c.u64(&x.Session)
}

// Advance begins each submit of an exact session. If it is applied, so are the session's other commands of
// that submit, even if they are deferred and their node fails.
type Advance struct {
	Ref
	Number   uint64 // counts the submits of a connection, from 1
	Received uint64 // the client needs the effects up to this number no more
	Progress []byte // how much of the client's input these commands complete; opaque to the state machine

	// Recovering says that the client only resends publishes which a failover has lost. The session then gets
	// no deliveries, and a refusal does not close its channel.
	Recovering bool
}

// Kind implements Command.
func (*Advance) Kind() Kind { return KindAdvance }

func (x *Advance) code(c *coder) {
	x.Ref.code(c)
	c.u64(&x.Number)
	c.u64(&x.Received)
	c.bytes(&x.Progress)
	c.boolean(&x.Recovering)
}

// Echo puts a reply that a node has made itself among the effects of an exact session, so that any node can
// send it. It is ignored on a failed channel.
type Echo struct {
	Ref
	Data   string // becomes the effect's Text
	Status bool   // the effect also has the session's status
}

// Kind implements Command.
func (*Echo) Kind() Kind { return KindEcho }

func (x *Echo) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Data)
	c.boolean(&x.Status)
}
