package entry

// KindVhostParameter is of feature level 2.
const KindVhostParameter Kind = 140

// VhostParameter sets a parameter of a virtual host, as a shovel is one, or without a Value removes
// it. Value is JSON that the machine does not look into, User who has set it. With Was it counts
// only while that is the parameter's value.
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
