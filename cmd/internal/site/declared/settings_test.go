package declared

import (
	"reflect"
	"testing"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

func TestTheSettingsChangeOnlyWhatTheyStateOfABackupPlan(t *testing.T) {
	stored := api.BackupPlan{To: "s3://b/mq", EverySeconds: 3600}
	stored.S3 = api.BackupStore{Endpoint: "https://store", AccessKey: "a", SecretKey: "s"}
	stored.EncryptTo = []string{"age1own"}
	for variable, change := range map[string]func(*api.BackupPlan){
		"BACKUP_TO=s3://b/mq":    func(*api.BackupPlan) {},
		"BACKUP_KEEP=7":          func(p *api.BackupPlan) { p.Keep = 7 },
		"BACKUP_KEEP=3":          func(p *api.BackupPlan) { p.Keep = 3 },
		"BACKUP_S3_REGION=r":     func(p *api.BackupPlan) { p.S3.Region = "r" },
		"BACKUP_TO=s3://other":   func(p *api.BackupPlan) { p.To, p.S3 = "s3://other", api.BackupStore{} },
		"BACKUP_ENCRYPT_TO=none": func(p *api.BackupPlan) { p.BackupEncryption = api.BackupEncryption{Unencrypted: true} },
	} {
		s, err := config.Load(new(pflag.FlagSet), "", []string{"UNDERSTUDY_BACKUP_TO=s3://b/mq", "UNDERSTUDY_" + variable})
		if err != nil {
			t.Fatal(err)
		}
		given, err := planOf(&s.Config)
		want := stored
		change(&want)
		if got := overlay(stored, given, &s.Config); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("with %s, the plan is %+v (error: %v)", variable, got, err)
		}
	}
}

func TestASettingDropsOnlyItsOwnRecipients(t *testing.T) {
	var stored, plan api.BackupPlan
	stored.EncryptTo, plan.EncryptTo = []string{"kept", "old"}, []string{"kept", "new"}
	for stated, allowed := range map[string]bool{"": false, "kept": false, "old": true, "kept old": true} {
		if err := checkRecipients(stored, plan, stated); (err == nil) != allowed {
			t.Errorf("after the setting %q, the error is %v", stated, err)
		}
	}
}
