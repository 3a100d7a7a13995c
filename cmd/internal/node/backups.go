package node

import (
	"errors"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/autobackup"
	"github.com/understudy-mq/understudy/cmd/internal/site/declared"
	"github.com/understudy-mq/understudy/cmd/internal/site/erasure"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover/driver"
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
		Erased:       func() time.Time { return erasure.Requested(n.groups) },
		Contested:    func() bool { return errors.Is(n.site.Failover().Refusal(), driver.ErrContested) },

		DeclaredStore: func(to string) api.BackupStore { return declared.Store(&n.cfg, to) },
	})
}

func (n *Node) connectBackups() error {
	n.backups.Connect(n.site.LocalLog())
	return nil
}
