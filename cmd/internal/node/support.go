package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/understudy-mq/understudy/cmd/internal/admin"
	"github.com/understudy-mq/understudy/cmd/internal/admin/support"
	"github.com/understudy-mq/understudy/cmd/internal/host/process"
)

// openSupport creates the service that collects support bundles.
func (n *Node) openSupport() error {
	n.support = support.New(n.runner.Context(), support.Options{
		Version:   n.o.Version,
		CrashFile: filepath.Join(n.cfg.Data, process.LastCrashFile),
		Groups:    n.groups,
		OtherSite: n.pairing,
		Log:       n.o.Log,
		Logger:    n.log,
		Audit:     n.audit.Note,
		ClusterID: n.ClusterID,
		Settings:  n.settings.Own,
		Secrets:   func() []string { return append(n.o.Config.Secrets(os.Environ()), n.backups.Secrets()...) },
		Status:    n.management.Health.Last,
		Get: func(ctx context.Context, path string) ([]byte, error) {
			if n.adminHandler.now.Load() == nil {
				return nil, errors.New("the node is starting")
			}
			return admin.Observe(ctx, &n.adminHandler, path)
		},
	})
	return nil
}
