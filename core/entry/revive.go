package entry

// LinkRevive makes a fenced group serve again, after the cluster Lost, which had replaced it, was
// lost. It is a promotion in place: the group begins the given Generation, so that Lost cannot fence
// it again, and the earlier log is no longer available to standbys and backups. It does nothing on a
// standby, or unless Generation supersedes the group's.
//
// A fenced group ignores LevelRaise, so this command raises the group to the level of
// feature.Revive itself. It is proposed only if all members support that level.
type LinkRevive struct {
	Cluster    string
	Generation Generation
	Lost       string // "" if it is not known
	// CompleteUntil is the time before which the cluster has everything that either site confirmed,
	// in Unix ms, or 0 if that is not known.
	CompleteUntil int64
}

// Kind implements Command.
func (*LinkRevive) Kind() Kind { return KindLinkRevive }

func (x *LinkRevive) code(c *coder) {
	c.str(&x.Cluster)
	x.Generation.code(c)
	c.str(&x.Lost)
	c.i64(&x.CompleteUntil)
}
