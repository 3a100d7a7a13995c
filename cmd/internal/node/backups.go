package node

import (
	"github.com/understudy-mq/understudy/cmd/internal/site/autobackup"
)

func newBackups(n *Node) *autobackup.Service {
	return autobackup.New(autobackup.Options{
		Groups:       n.groups,
		Host:         n.linkHost,
		Logger:       n.log,
		Version:      n.o.Version,
		Data:         n.cfg.Data,
		InstanceRole: n.cfg.S3InstanceRole,
		Audit:        n.audit.Keep,
		Encrypts:     n.encryption.Encrypts,
		BackedUp:     n.backedUp.Note,
	})
}

func (n *Node) connectBackups() error {
	n.backups.Connect(n.site.LocalLog())
	return nil
}
