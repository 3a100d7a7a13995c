package node

import (
	"crypto/rand"
	"os"

	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// takePassword reads the password of the user that a new cluster has. A first start ends without
// one: a password that everybody knows would open the cluster to everybody. Later starts may do
// without: there are users. So may a standby, whose users are its source's.
func (n *Node) takePassword() error {
	n.password, n.noPassword = n.cfg.Password()
	if n.noPassword != nil && n.cfg.DefaultPassFile == "" && n.loader.bringsAdministrator() {
		// which nobody needs to know
		n.password = rand.Text()
		n.noPassword = nil
	}
	switch {
	case !n.dir.Fresh(), n.cfg.DefaultPassFile == "" && (n.cfg.Standby || n.cfg.LinkSeed != 0 || n.cfg.PairFile != "" && n.cfg.Join == ""):
		return nil
	case n.noPassword != nil:
		return n.noPassword
	}
	if info, err := os.Stat(n.cfg.DefaultPassFile); err == nil && info.Mode().Perm()&0o004 != 0 {
		n.log.Warn("every user of this host can read the password file: run chmod o-r on it", "file", n.cfg.DefaultPassFile)
	}
	return nil
}

// tellUnmadeUser tells who sets --default-user for a cluster that has its users already why nobody
// can log in by that name.
func (n *Node) logIgnoredDefaultUser() {
	if n.cfg.DefaultUser != config.Default().DefaultUser && n.cfg.LoadDefinitions == "" &&
		!n.groups.IsStandby() && !hasUser(n.groups, n.cfg.DefaultUser) {
		n.log.Info("--default-user is ignored: it is created only in a new cluster (use understudy users add)", "user", n.cfg.DefaultUser)
	}
}
