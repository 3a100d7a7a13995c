package entry

// KindReplicationMode needs feature.ClusterReplicationMode.
const KindReplicationMode Kind = 249

// ReplicationMode is the control command that gives a group the cluster's replication mode. That mode applies to
// every vhost whose policies set none.
type ReplicationMode struct {
	Definition string // a field table with the keys of such a policy; "" for none
	AsOf       int64  // the system group's stamp when it had this mode; an older command is ignored
	Standby    string // the standby for which the other groups' confirms wait, or ""
}

// Kind implements Command.
func (*ReplicationMode) Kind() Kind { return KindReplicationMode }

func (x *ReplicationMode) code(c *coder) {
	c.str(&x.Definition)
	c.i64(&x.AsOf)
	c.str(&x.Standby)
}
