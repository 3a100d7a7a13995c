package entry

// The kinds of command about users and permissions. All but the last are for the system group.
const (
	KindUserPut Kind = iota + 64
	KindUserDelete
	KindUserLimits
	KindPermissionSet
	KindPermissionClear
	KindTopicPermissionSet
	KindTopicPermissionClear
	// KindRefuse is for a data group's channels.
	KindRefuse
	kindAccessEnd
)

// Each command of the system group carries Request, the sending node's own number for it, which
// comes back in the effect.
type (
	// UserPut creates or updates a user. An update keeps the limits, and with KeepHash the password.
	// Tags are separated by commas. FirstIn creates the cluster's first user, with all permissions in
	// that vhost, and does nothing if a user exists.
	UserPut struct {
		Request               uint64
		Name, Hash, Algorithm string
		Tags                  string
		KeepHash              bool
		FirstIn               string
	}
	// UserDelete deletes a user with all its permissions.
	UserDelete struct {
		Request uint64
		Name    string
	}
	// UserLimits limits a user's connections and channels. Each field is the limit plus one, or 0 for
	// no limit.
	UserLimits struct {
		Request                     uint64
		Name                        string
		MaxConnections, MaxChannels uint32
	}
	// PermissionSet says what a user may do in a vhost, by patterns over the names of queues and
	// exchanges.
	PermissionSet struct {
		Request                uint64
		User, Vhost            string
		Configure, Write, Read string
	}
	// PermissionClear removes a user's permissions in a vhost.
	PermissionClear struct {
		Request     uint64
		User, Vhost string
	}
	// TopicPermissionSet narrows what routing keys a user may use with an exchange, by patterns.
	TopicPermissionSet struct {
		Request               uint64
		User, Vhost, Exchange string
		Write, Read           string
	}
	// TopicPermissionClear removes a user's topic permissions for one exchange, or for all if Exchange
	// is "".
	TopicPermissionClear struct {
		Request               uint64
		User, Vhost, Exchange string
	}
	// Refuse replaces a command of kind Command that the node has rejected. The channel fails at this
	// point, as if the state machine had refused the command. Code is a core.Code.
	Refuse struct {
		Ref
		Command Kind
		Code    uint8
		Text    string
	}
)

func (*UserPut) Kind() Kind              { return KindUserPut }
func (*UserDelete) Kind() Kind           { return KindUserDelete }
func (*UserLimits) Kind() Kind           { return KindUserLimits }
func (*PermissionSet) Kind() Kind        { return KindPermissionSet }
func (*PermissionClear) Kind() Kind      { return KindPermissionClear }
func (*TopicPermissionSet) Kind() Kind   { return KindTopicPermissionSet }
func (*TopicPermissionClear) Kind() Kind { return KindTopicPermissionClear }
func (*Refuse) Kind() Kind               { return KindRefuse }

func (x *UserPut) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.Name)
	c.str(&x.Hash)
	c.str(&x.Algorithm)
	c.str(&x.Tags)
	c.boolean(&x.KeepHash)
	c.str(&x.FirstIn)
}

func (x *UserDelete) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.Name)
}

func (x *UserLimits) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.Name)
	c.u32(&x.MaxConnections)
	c.u32(&x.MaxChannels)
}

func (x *PermissionSet) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.User)
	c.str(&x.Vhost)
	c.str(&x.Configure)
	c.str(&x.Write)
	c.str(&x.Read)
}

func (x *PermissionClear) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.User)
	c.str(&x.Vhost)
}

func (x *TopicPermissionSet) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.User)
	c.str(&x.Vhost)
	c.str(&x.Exchange)
	c.str(&x.Write)
	c.str(&x.Read)
}

func (x *TopicPermissionClear) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.User)
	c.str(&x.Vhost)
	c.str(&x.Exchange)
}

func (x *Refuse) code(c *coder) {
	x.Ref.code(c)
	c.u8((*uint8)(&x.Command))
	c.u8(&x.Code)
	c.str(&x.Text)
}

// ChannelNumber is the channel that a command is for.
func (r *Ref) ChannelNumber() uint16 { return r.Channel }

// SetChannelNumber changes the command's channel.
func (r *Ref) SetChannelNumber(channel uint16) { r.Channel = channel }

// OnChannel is a command for a channel.
type OnChannel interface {
	ChannelNumber() uint16
	SetChannelNumber(uint16)
}

// Sender returns the session, epoch and channel on whose behalf a command was sent.
func (r *Ref) Sender() *Ref { return r }
