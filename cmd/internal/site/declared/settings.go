package declared

import (
	"cmp"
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
	keysName     = "backup-encrypt-to"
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
	given, err := planOf(cfg)
	if x.invalid = err; err != nil {
		return x
	}
	x.value = given
	x.holds = func() bool {
		stored, runs := s.o.Backups.Plan()
		plan := overlay(stored, given, cfg)
		return runs && stored.To == plan.To && stored.Keep == plan.Keep && slices.Equal(stored.EncryptTo, plan.EncryptTo) &&
			stored.S3 == plan.S3
	}
	x.apply = func(ctx context.Context) error {
		stored, _ := s.o.Backups.Plan()
		plan := overlay(stored, given, cfg)
		if err := checkRecipients(stored, plan, s.o.Groups.Parameter(recordPrefix+keysName)); err != nil {
			return err
		}
		_, err := s.o.Backups.Set(ctx, by, plan)
		return err
	}
	return x
}

// planOf returns the plan of a cluster that has none yet.
func planOf(cfg *config.Config) (plan api.BackupPlan, err error) {
	plan = api.DefaultBackupPlan()
	plan.To = cfg.BackupTo
	plan.Keep = cfg.BackupKeep
	plan.Unencrypted = cfg.BackupEncryptTo == config.Unencrypted
	var keysErr error
	if !plan.Unencrypted {
		var recipients backup.Recipients
		recipients, keysErr = backup.ParseRecipients(cfg.BackupRecipients())
		plan.EncryptTo = recipients.PublicKeys()
	}
	plan.S3, err = storeOf(cfg, plan.To)
	return plan, errors.Join(keysErr, err)
}

// overlay returns the stored plan with those parts of given that a setting states. A default in place of a stored value
// could delete backups, or end their encryption.
func overlay(stored, given api.BackupPlan, cfg *config.Config) api.BackupPlan {
	if stored.To == "" {
		return given
	}
	plan := stored
	plan.To, plan.S3 = given.To, given.S3
	if cfg.StatesBackupKeep() {
		plan.Keep = given.Keep
	}
	if cfg.BackupEncryptTo != "" {
		plan.BackupEncryption = given.BackupEncryption
	}
	old, s3 := stored.S3, given.S3
	if stored.To == given.To && (s3.Endpoint == "" || s3.Endpoint == old.Endpoint) { // another store must not get the stored login
		plan.S3 = api.BackupStore{
			Endpoint: old.Endpoint, Region: cmp.Or(s3.Region, old.Region), CA: cmp.Or(s3.CA, old.CA),
			AccessKey: cmp.Or(s3.AccessKey, old.AccessKey), SecretKey: cmp.Or(s3.SecretKey, old.SecretKey),
		}
	}
	return plan
}

// checkRecipients lets the setting drop only the keys that it has stated earlier. The holder of another key would learn
// only after a disaster that it no longer opens the backups.
func checkRecipients(stored, plan api.BackupPlan, stated string) error {
	for _, key := range stored.EncryptTo {
		if !slices.Contains(plan.EncryptTo, key) && !slices.Contains(strings.Fields(stated), key) {
			return fmt.Errorf("the backups are encrypted to %s, which the setting %s lacks. Add that key there, or drop it "+
				"with understudy backup set", key, keysName)
		}
	}
	return nil
}

// recordRecipients notes the keys of the setting backup-encrypt-to once they are in force.
func (s *Service) recordRecipients(ctx context.Context) {
	given, err := backup.ParseRecipients(s.o.Config.BackupRecipients())
	stored, _ := s.o.Backups.Plan()
	keys := strings.Join(given.PublicKeys(), " ")
	inForce := err == nil && keys != "" && slices.Equal(stored.EncryptTo, given.PublicKeys())
	if inForce && s.serves() == nil && s.o.Groups.Parameter(recordPrefix+keysName) != keys {
		_ = record(ctx, s.o.Groups, keysName, keys) // the next step repeats it
	}
}

// Store returns the access to a destination that a declared deployment gives every node, or the zero value.
func Store(cfg *config.Config, to string) (store api.BackupStore) {
	if cfg.Sites != "" && to == cfg.BackupTo {
		store, _ = storeOf(cfg, to) // the setting's problem reports an unreadable file
	}
	return store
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
