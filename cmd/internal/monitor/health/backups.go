package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/link/wire"
)

// backupSilence is the time without a request after which a backup counts as interrupted. A running
// backup sends one every second.
const backupSilence = 5 * time.Second

// staleBackups reports backups that were interrupted or, failing that, a last backup that is too
// old.
func staleBackups(f *Facts) (found []api.Problem) {
	if f.role() != api.RolePrimary {
		return nil
	}
	for _, r := range f.Link.Readers {
		replaced := f.BackupAge != nil && *f.BackupAge+backupSilence.Seconds()/2 < r.Silent
		if r.Kind != KindBackup || replaced || duration(r.Silent) <= min(backupSilence, f.Link.Retention/2) {
			continue
		}
		p := api.Problem{
			ID: api.ProblemBackupStale, Severity: api.Warning, About: r.Name,
			What: "The backup " + strings.TrimPrefix(r.Name, wire.BackupName("")) + " has stopped",
			Why: fmt.Sprintf("It has not called for %v. The log is retained for it for %v (--link-hold-seconds).",
				rounded(r.Silent), f.Link.Retention),
			Remedy: "Start understudy backup run again. Within the retention it resumes; later it begins another backup, which leaves a gap. " +
				"If it is not needed: understudy standby forget " + r.Name,
		}
		if duration(r.Silent) > f.Link.Retention/2 {
			p.ID, p.Node = api.ProblemHold, f.name()
		}
		found = append(found, p)
	}
	if len(found) > 0 || f.BackupAgeMax == 0 || f.BackupAge != nil && duration(*f.BackupAge) <= f.BackupAgeMax {
		return found
	}
	p := api.Problem{
		ID: api.ProblemBackupStale, Severity: api.Warning, What: "No backup is known",
		Why:    fmt.Sprintf("--backup-age-max requires one that is at most %v old.", f.BackupAgeMax),
		Remedy: "Run understudy backup run, and check the job that should run it.",
	}
	if f.BackupAge != nil {
		p.What = fmt.Sprintf("The last backup is %v old", rounded(*f.BackupAge))
	}
	return []api.Problem{p}
}
