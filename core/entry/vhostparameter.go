package entry

// KindVhostParameter needs feature.Parameters.
const KindVhostParameter Kind = 140

// VhostParameter sets a parameter of a virtual host, such as a shovel; an empty Value removes it.
// Value is JSON that the state machine does not interpret, and User is its author. If Was is set,
// the command applies only if that is the current value.
type VhostParameter struct{ Vhost, Component, Name, Value, User, Was string }

// Kind implements Command.
func (*VhostParameter) Kind() Kind { return KindVhostParameter }

func (x *VhostParameter) code(c *coder) {
	c.str(&x.Vhost)
	c.str(&x.Component)
	c.str(&x.Name)
	c.str(&x.Value)
	c.str(&x.User)
	c.str(&x.Was)
}
