package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/link/wire"
)

// backupSilence is the time without a request after which a backup counts as interrupted. A running
// backup sends one every second.
const backupSilence = 5 * time.Second

// BackupJob is an outside process that backs the cluster up, once or regularly. Its JSON form is stored.
type BackupJob struct {
	Destination string `json:"destination"`
	Host        string `json:"host,omitempty"` // of Destination's directory or S3 store; empty if it is unknown
	Continuous  bool   `json:"continuous,omitempty"`
	Repeated    bool   `json:"repeated,omitempty"` // it has taken more than one backup
	Reader      string `json:"reader"`             // the name under which its last backup has read the log
	Until       int64  `json:"until"`              // that backup's recovery point, in Unix ms
}

// SharesDestination reports whether two jobs write to the same place, as far as their names show.
func (j BackupJob) SharesDestination(other BackupJob) bool {
	return j.Destination == other.Destination && (j.Host == other.Host || j.Host == "" || other.Host == "")
}

// newestAtItsDestination reports whether a reader is a continuous backup after which none went to its destination.
// Without this test, any running backup would count as the replacement of those that have stopped.
func newestAtItsDestination(jobs []BackupJob, reader string) bool {
	i := slices.IndexFunc(jobs, func(j BackupJob) bool { return j.Continuous && j.Reader == reader })
	later := func(j BackupJob) bool { return j.SharesDestination(jobs[i]) && j.Until > jobs[i].Until }
	return i >= 0 && !slices.ContainsFunc(jobs, later)
}

// staleBackups reports backups that were interrupted or, failing that, a last backup that is too
// old.
func staleBackups(f *Facts) (found []api.Problem) {
	if f.role() != api.RolePrimary {
		return nil
	}
	for _, r := range f.Link.Readers {
		overtaken := f.BackupAge != nil && *f.BackupAge+backupSilence.Seconds()/2 < r.Silent
		replaced := overtaken && !newestAtItsDestination(f.Link.BackupJobs, r.Name)
		if r.Kind != KindBackup || replaced || duration(r.Silent) <= min(backupSilence, f.Link.Retention/2) {
			continue
		}
		p := api.Problem{
			ID: api.ProblemBackupStale, Severity: api.Warning, About: r.Name,
			What: "The backup " + strings.TrimPrefix(r.Name, wire.BackupName("")) + " has stopped",
			Why: fmt.Sprintf("It has not called for %v. The log is retained for it for %v (--link-hold-seconds).",
				rounded(r.Silent), f.Link.Retention),
			Remedy: "Start understudy backup run again. Within the retention it resumes; later it begins another backup, which leaves a gap. " +
				"If it is not needed: understudy standby forget " + safetext.ShellOperand(r.Name),
		}
		if f.AutoBackup.State != "" {
			p.Remedy = "An automatic backup resumes by itself: see understudy backup show. For another backup: " + p.Remedy
		}
		if duration(r.Silent) > f.Link.Retention/2 {
			p.ID, p.Node = api.ProblemHold, f.name()
		}
		found = append(found, p)
	}
	if len(found) > 0 || f.BackupAgeMax == 0 || (f.BackupAge != nil && duration(*f.BackupAge) <= f.BackupAgeMax) {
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

// backupAgeDefault is the age of the newest outside backup above which a problem is reported, unless backup-age-max is set.
const backupAgeDefault = 26 * time.Hour

// backupForgotten is the age at which even a weekly job counts as ended, unless backup-age-max is higher.
const backupForgotten = 8 * 24 * time.Hour

// continuousSilence is twice the time after which an idle continuous backup moves its recovery point.
const continuousSilence = 10 * time.Minute

// endedBackups reports the outside backups that have run, but no longer do.
func endedBackups(f *Facts) (found []api.Problem) {
	if f.role() != api.RolePrimary {
		return nil
	}
	for _, j := range f.Link.BackupJobs {
		age := f.Now.Sub(time.UnixMilli(j.Until))
		if (j.Continuous && age > continuousSilence) || (j.Repeated && age > max(backupForgotten, f.BackupAgeMax)) {
			where := fmt.Sprintf("%q", j.Destination)
			if j.Host != "" {
				where += fmt.Sprintf(" on the host %q", j.Host)
			}
			found = append(found, api.Problem{
				ID: api.ProblemBackupEnded, Severity: api.Warning, About: j.Reader,
				What: "The backups to " + where + " have stopped",
				Why:  fmt.Sprintf("The last one is %v old.", rounded(age.Seconds())),
				Remedy: "Check the job that runs them, and list the nodes of all sites in its --source. " +
					"If they are not needed: understudy standby forget " + safetext.ShellOperand(j.Reader),
			})
		}
	}
	if len(found) > 0 {
		return found
	}
	return newestBackupEnded(f)
}

// newestBackupEnded reports that all outside backups have ended, including those that name no job.
func newestBackupEnded(f *Facts) []api.Problem {
	if f.BackupAge == nil || f.AutoBackup.State != "" {
		return nil
	}
	age, promotion := duration(*f.BackupAge), f.Link.Promotion
	p := api.Problem{
		ID: api.ProblemBackupEnded, Severity: api.Warning, Why: fmt.Sprintf("The last backup is %v old.", rounded(*f.BackupAge)),
		Remedy: "Check the job that runs the backup, and list the nodes of all sites in its --source. " +
			"Automatic backups continue after a promotion: see understudy backup set --help",
	}
	switch {
	case promotion != nil && f.Now.Add(-age).UnixMilli() <= promotion.At && f.Now.Sub(time.UnixMilli(promotion.At)) > time.Minute:
		p.What = "No backup has run since this cluster was promoted"
	case f.BackupWasContinuous && age > continuousSilence: // staleBackups notices that sooner, but only while log is retained
		p.What = "The continuous backup has stopped"
	case f.BackupAgeMax == 0 && age > backupAgeDefault:
		p.What = "No backup has run for over a day"
		p.Remedy = "If backups are meant to be rarer, set backup-age-max. " + p.Remedy
	default:
		return nil
	}
	return []api.Problem{p}
}

// failingAutoBackup reports automatic backups that are paused, fail or are overdue.
func failingAutoBackup(f *Facts) []api.Problem {
	b := f.AutoBackup
	p := api.Problem{
		ID: api.ProblemBackupStale, Severity: api.Warning, About: "automatic", Why: b.Error,
		Remedy: "Repair the destination, or choose another with understudy backup set. The cluster retries by itself.",
	}
	switch {
	case b.State == api.BackupPaused:
		p.What = "Automatic backups are paused"
		p.Why = "This cluster was restored, and the original cluster may still use the destination."
		p.Remedy = "Run understudy go-live if this cluster replaces the original, or understudy backup delete if it is a copy."
	case b.Error != "" && b.State == api.BackupStandby:
		p.What = "This cluster could not continue the backups after a failover"
	case b.Error != "":
		p.What = "The automatic backup fails"
	case b.Overdue:
		p.What = "The automatic backup is overdue"
		p.Why = "No backup is complete yet."
		if !b.Until.IsZero() {
			p.Why = "Its recovery point is " + b.Until.Format(time.RFC3339) + "."
		}
		p.Remedy = "Check the speed of the destination, that the cluster has a quorum for every vhost, and the log of " + b.Node + "."
	default:
		return nil
	}
	return []api.Problem{p}
}

// unverifiedBackups reports automatic backups that are damaged or cannot be read.
func unverifiedBackups(f *Facts) []api.Problem {
	p := api.Problem{ID: api.ProblemBackupUnverified, Severity: api.Warning}
	switch b := f.AutoBackup; {
	case len(b.Damaged) > 0:
		p.What = "A backup is damaged or unreadable"
		p.Why = b.Damaged[0]
		p.Remedy = "Check the storage. Then remove the damaged backups, which understudy backup show lists, from the destination."
	case b.VerifyError != "":
		p.What = "The backups cannot be verified"
		p.Why = b.VerifyError
		p.Remedy = "Allow the nodes to list and read the destination. The cluster retries by itself."
	default:
		return nil
	}
	return []api.Problem{p}
}
