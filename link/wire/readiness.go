package wire

// Readiness is a standby's own account of whether it could take over.
type Readiness struct {
	// Obstacle says why the standby could not serve all that it has replayed. It is "" if it could.
	Obstacle string `json:"obstacle,omitempty"`
	// CompleteUntil is the time before which the standby has every committed entry, in Unix ms by the clock of the
	// receiving node. It is 0 if that is unknown.
	CompleteUntil int64 `json:"complete_until,omitempty"`
	// Hindrance says why the standby would refuse or block some clients, or is "".
	Hindrance string `json:"hindrance,omitempty"`
	// Entrances lists its listeners, login backends and largest message, separated by spaces: "amqps size:1024 login:ldap".
	Entrances string `json:"entrances,omitempty"`
	// AsksWitness is set if a promotion without force depends on the witness, although automatic failover is off.
	AsksWitness bool `json:"asks_witness,omitempty"`
	// DiskRoom is the bytes that the sending node has left before its disk alarm, but at least 1. It is 0 if that is unknown.
	DiskRoom int64 `json:"disk_room,omitempty"`
}
