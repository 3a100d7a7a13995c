package node

import (
	"crypto/rand"
	"os"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/definitions"
)

// takePassword reads the password of the user that a new cluster has. A first start ends without one: a password that everybody
// knows would open the cluster to everybody. Later starts may do without: there are users. So may a standby, whose users are its source's.
func (n *Node) takePassword() error {
	n.password, n.noPassword = n.cfg.Password()
	if n.noPassword != nil && n.cfg.DefaultPassFile == "" && n.bringsAdministrator() {
		n.password, n.noPassword = rand.Text(), nil // which nobody needs to know
	}
	switch {
	case !n.dir.Fresh(), n.cfg.DefaultPassFile == "" && (n.cfg.Standby || n.cfg.LinkSeed != 0):
		return nil
	case n.noPassword != nil:
		return n.noPassword
	}
	if info, err := os.Stat(n.cfg.DefaultPassFile); err == nil && info.Mode().Perm()&0o004 != 0 {
		n.log.Warn("every user of this machine can read the password (chmod o-r ends that)", "file", n.cfg.DefaultPassFile)
	}
	return nil
}

// tellUnmadeUser tells who sets --default-user for a cluster that has its users already why nobody can log in by that name.
func (n *Node) tellUnmadeUser() {
	if n.cfg.DefaultUser != config.Default().DefaultUser && n.cfg.LoadDefinitions == "" && !n.groups.IsStandby() && !n.hasUser(n.cfg.DefaultUser) {
		n.log.Info("--default-user is made with a new cluster alone, and this one has other users (understudy users add makes more)", "user", n.cfg.DefaultUser)
	}
}

// bringsAdministrator says whether the definitions that the cluster is made with have its first user, or an administrator to take its place.
func (n *Node) bringsAdministrator() bool {
	load := n.pending.Load()
	if load == nil || !load.first {
		return false
	}
	d, err := definitions.Read("", load.sources...)
	if err != nil {
		return false // which is told where they are loaded
	}
	itself, another := n.administratorIn(d)
	return itself || another
}

// administratorIn says whether definitions have the first user, and whether they have an administrator of another name.
func (n *Node) administratorIn(d *definitions.File) (itself, another bool) {
	for _, u := range d.Users {
		itself = itself || u.Name == n.cfg.DefaultUser
		another = another || u.Tags != nil && slices.Contains(*u.Tags, api.TagAdministrator)
	}
	return itself, another
}
