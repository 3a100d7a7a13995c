package entry

// KindParameter needs feature.Parameters.
const KindParameter = kindVhostsEnd

// Parameter sets a parameter of the cluster, or of the vhost whose ID is Vhost. An empty Value
// removes it. The system group applies it, and returns Request in the effect.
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
