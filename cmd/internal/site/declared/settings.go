package declared

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// The names of the settings' records. They are stored, so they must not change.
const (
	modeName     = "replication-mode"
	failoverName = "failover"
	backupName   = "backup-to"
	sitesName    = "sites"
)

// settings returns the parts of the protection in the order in which they are applied. Failover is last, because it
// waits for a standby.
func (s *Service) settings() []setting { return []setting{s.mode(), s.backup(), s.failover()} }

func (s *Service) mode() setting {
	cfg := s.o.Config
	x := setting{name: modeName, command: "understudy standby mode " + safetext.ShellWord(cfg.ReplicationMode)}
	if cfg.ReplicationMode == "" {
		return x
	}
	if cfg.ReplicationOnLoss != "" {
		x.command += " --on-loss " + safetext.ShellWord(cfg.ReplicationOnLoss)
	}
	wanted := cfg.ModeParameter()
	x.value = json.RawMessage(wanted)
	x.holds = func() bool {
		var stored struct {
			Mode   string `json:"link-confirm"`
			OnLoss string `json:"link-on-loss"`
		}
		_ = json.Unmarshal([]byte(s.o.Groups.Parameter(api.ModeParameter)), &stored) // another value does not hold
		return stored.Mode == cfg.ReplicationMode && stored.OnLoss == cfg.ReplicationOnLoss
	}
	x.apply = func(ctx context.Context) error {
		var stored, keys map[string]json.RawMessage
		_ = json.Unmarshal([]byte(s.o.Groups.Parameter(api.ModeParameter)), &stored) // it may be missing
		_ = json.Unmarshal(wanted, &keys)
		if chosen := stored[api.ModeSites]; chosen != nil { // no setting states these
			keys[api.ModeSites] = chosen
		}
		value, _ := json.Marshal(keys)
		return s.o.Cluster.SetGlobalParameter(ctx, by, api.ModeParameter, value)
	}
	return x
}

func (s *Service) failover() setting {
	x, driver := setting{name: failoverName}, s.o.Site.Failover()
	after := time.Duration(s.o.Config.FailoverAfter * float64(time.Second))
	audited := func(event string, err error) error {
		if err == nil {
			s.o.Audit(audit.Event{Event: event, By: by, Principal: audit.Node})
		}
		return err
	}
	switch s.o.Config.Failover {
	case config.FailoverAutomatic:
		x.value = after
		x.provisional = s.awaitsStandby
		x.command = fmt.Sprint("understudy failover enable --after ", after)
		x.holds = func() bool {
			stored := driver.State().Settings
			return stored.Enabled && stored.Timeout() == after
		}
		x.apply = func(ctx context.Context) error { return audited("failover_enable", driver.Enable(ctx, after)) }
	case config.FailoverManual:
		x.value = config.FailoverManual
		x.command = "understudy failover disable"
		x.holds = func() bool { return !driver.State().Settings.Enabled }
		x.apply = func(ctx context.Context) error { return audited("failover_disable", driver.Disable(ctx, false)) }
	}
	return x
}

func (s *Service) backup() setting {
	cfg := s.o.Config
	x := setting{name: backupName, command: "understudy backup set, with the values of the settings"}
	if cfg.BackupTo == "" {
		return x
	}
	plan := api.DefaultBackupPlan()
	plan.To = cfg.BackupTo
	plan.Keep = cfg.BackupKeep
	plan.Unencrypted = cfg.BackupEncryptTo == config.Unencrypted
	if !plan.Unencrypted {
		recipients, err := backup.ParseRecipients(cfg.BackupRecipients())
		plan.EncryptTo, x.invalid = recipients.PublicKeys(), err
	}
	store, err := storeOf(cfg, plan.To)
	plan.S3 = store
	if x.invalid = errors.Join(x.invalid, err); x.invalid != nil {
		return x
	}
	x.value = plan
	x.holds = func() bool { // the schedule has no setting, so a command may change it
		stored, runs := s.o.Backups.Plan()
		return runs && stored.To == plan.To && stored.Keep == plan.Keep && slices.Equal(stored.EncryptTo, plan.EncryptTo) &&
			stored.S3 == plan.S3
	}
	x.apply = func(ctx context.Context) error {
		_, err := s.o.Backups.Set(ctx, by, plan)
		return err
	}
	return x
}

// storeOf returns the settings for the S3 store of a place, with the contents of their files.
func storeOf(cfg *config.Config, place string) (api.BackupStore, error) {
	if !backup.InS3(place) {
		return api.BackupStore{}, nil
	}
	files := backup.StoreFiles{Endpoint: cfg.BackupS3Endpoint, Region: cfg.BackupS3Region, CA: cfg.BackupS3CA,
		Credentials: cfg.BackupS3CredentialsFile}
	store, err := files.Read()
	if err != nil {
		return store, errors.New(strings.Replace(err.Error(), "--s3-", "--backup-s3-", 1))
	}
	return store, nil
}
