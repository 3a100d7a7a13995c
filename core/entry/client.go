package entry

// KindAttachClient needs feature.ClientIdentity.
const KindAttachClient = KindBrowse + 1

// AttachClient is an Attach by a client that has an id: the container-id of AMQP 1.0. It is refused
// with core.CodePreconditionFailed while another connection to the vhost has the same id and either
// of the two asks to be the only one.
type AttachClient struct {
	Attach
	ClientID string // a digest, so that its length is fixed; "" for none
	Sole     bool   // no other connection may have the id
	// Parent is the session of the connection that this session is a part of, or 0. A session with
	// a parent does not count as another connection with the client id.
	Parent uint64
}

// Kind implements Command.
func (*AttachClient) Kind() Kind { return KindAttachClient }

func (x *AttachClient) code(c *coder) {
	x.Attach.code(c)
	c.str(&x.ClientID)
	c.boolean(&x.Sole)
	c.u64(&x.Parent)
}

// KindAttachOwned is the kind of AttachOwned.
const KindAttachOwned = KindAttachClient + 1

// AttachOwned is an AttachClient that also identifies an external user, and lists the queues that
// the user may no longer read.
type AttachOwned struct {
	AttachClient
	// Owner identifies an external user, whose named sessions no user of the same name can resume.
	// It is "" for a local user.
	Owner string
	// Unreadable names queues that the user may no longer read, each followed by a line feed. The
	// deliveries that a resumed session holds from them are requeued.
	Unreadable string
}

// Kind implements Command.
func (*AttachOwned) Kind() Kind { return KindAttachOwned }

func (x *AttachOwned) code(c *coder) {
	x.AttachClient.code(c)
	c.str(&x.Owner)
	c.str(&x.Unreadable)
}

// Plain returns the part that all kinds of attach have in common.
func (x *Attach) Plain() *Attach { return x }
