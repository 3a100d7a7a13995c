package node

import (
	"crypto/rand"
	"os"

	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// takePassword reads the password of a new cluster's first user. A first start fails without one,
// because a well-known password would open the cluster to everybody. Later starts need none, and
// neither does a standby, which gets its users from the primary.
func (n *Node) takePassword() error {
	n.password, n.noPassword = n.cfg.Password()
	if n.lockedFirstUser() || (n.noPassword != nil && n.cfg.DefaultPassFile == "" && n.loader.bringsAdministrator()) {
		// The definitions provide the users, so nobody needs to know this password.
		n.password = rand.Text()
		n.noPassword = nil
	}
	formsStandby := n.plan.Inherits && (n.cfg.PairFile == "" || n.plan.Join == nil)
	switch {
	case !n.dir.Fresh(), n.cfg.DefaultPassFile == "" && formsStandby:
		return nil
	case n.noPassword != nil:
		return n.noPassword
	}
	if info, err := os.Stat(n.cfg.DefaultPassFile); err == nil && info.Mode().Perm()&0o004 != 0 {
		n.log.Warn("every user of this host can read the password file: run chmod o-r on it", "file", n.cfg.DefaultPassFile)
	}
	return nil
}

// logIgnoredDefaultUser logs that --default-user has no effect because the cluster already has
// other users.
func (n *Node) logIgnoredDefaultUser() {
	if n.cfg.DefaultUser != config.Default().DefaultUser && n.cfg.LoadDefinitions == "" &&
		!n.groups.IsStandby() && !hasUser(n.groups, n.cfg.DefaultUser) {
		n.log.Info("--default-user is ignored: it is created only in a new cluster (use understudy users add)", "user", n.cfg.DefaultUser)
	}
}
