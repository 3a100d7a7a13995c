package entry

// KindParameter is of feature level 2.
const KindParameter = kindVhostsEnd

// Parameter sets a parameter of the cluster, or with the ID of a vhost one of the vhost's; without
// a Value it removes it. It is for the system group. Request is as in the commands about vhosts.
type Parameter struct {
	Request            uint64
	Vhost, Name, Value string
}

// Kind implements Command.
func (*Parameter) Kind() Kind { return KindParameter }

func (x *Parameter) code(c *coder) {
	c.u64(&x.Request)
	c.str(&x.Vhost)
	c.str(&x.Name)
	c.str(&x.Value)
}
