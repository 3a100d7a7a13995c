package autobackup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	verifyRetry = time.Minute // the delay after the backups could not be read
	// damageInterval is how often the destination is searched for damaged backups that were removed.
	damageInterval = 5 * time.Minute
	// replaceInterval is the minimum time between two replacements of a damaged backup, so that a
	// destination which damages every backup is not filled with them.
	replaceInterval = time.Hour
)

// record is the replicated result of the verifications, so that a new leader keeps their schedule.
type record struct {
	Revision string            `json:"revision"`          // of the plan
	Backup   string            `json:"backup"`            // the newest backup that was read
	Verified time.Time         `json:"verified"`          // when all backups were read
	Damaged  map[string]string `json:"damaged,omitempty"` // the first fault, by backup
}

// keepVerifying verifies each new backup at once, and all backups at the plan's interval. It
// returns when ctx ends, or with errReplace.
func (j *job) keepVerifying(ctx context.Context, place backup.Place) error {
	var listed time.Time
	for ; ctx.Err() == nil; task.Sleep(ctx, time.Second) {
		status := j.status()
		current := status.Backup
		r := j.s.refresh().record
		if r.Damaged[current] != "" && time.Since(j.replaced) > replaceInterval {
			j.replaced = time.Now()
			return errReplace
		}
		all := j.s.now().Sub(r.Verified) >= seconds(j.plan.VerifyEverySeconds)
		due := all || r.Backup != current || status.VerifyError != "" || (len(r.Damaged) > 0 && time.Since(listed) > damageInterval)
		if current == "" || !due {
			continue
		}
		listed = time.Now()
		err := j.verify(ctx, place, r, current, all)
		if ctx.Err() != nil {
			break
		}
		j.mu.Lock()
		j.verifyErr = err
		j.progress = ""
		j.mu.Unlock()
		if err != nil {
			j.s.o.Logger.Error("the backups cannot be verified; retrying", "destination", j.plan.To, "error", err)
			task.Sleep(ctx, verifyRetry)
		}
	}
	return nil
}

// verify reads all backups, or only the current one if it is new, and records the result. If the
// current backup is intact, verify removes those beyond the retention.
func (j *job) verify(ctx context.Context, place backup.Place, last record, current string, all bool) error {
	list, err := backup.List(ctx, place)
	if slices.ContainsFunc(list, func(b *backup.Backup) bool { return b.ID == current && b.State == backup.Short }) {
		list, err = backup.List(ctx, place) // a listing can miss a file that is written meanwhile
	}
	if err != nil {
		return err
	}
	next := record{Revision: j.plan.Revision, Backup: current, Verified: last.Verified}
	next.Damaged = map[string]string{current: current + ": the backup is missing"}
	var intact *backup.Backup // the current backup, if this call has verified it
	related := backup.Related(list, j.s.o.Groups.ClusterID())
	for _, b := range related {
		fault := last.Damaged[b.ID]
		if all || (b.ID == current && last.Backup != current) || strings.Contains(fault, backup.CannotRead) {
			if fault, err = j.firstFault(ctx, b, current); err != nil {
				return err
			}
			if b.ID == current && fault == "" {
				intact = b
			}
		}
		next.Damaged[b.ID] = fault
	}
	var removed []string
	if intact != nil {
		removed = backup.Prune(ctx, list, intact, j.plan.Keep, j.plan.span(), j.s.o.Logger)
	}
	for _, b := range related { // Prune or the command "backup verify" may have found more damage
		if b.State == backup.Damaged || b.State == backup.Short {
			next.Damaged[b.ID] = cmp.Or(next.Damaged[b.ID], b.Fault)
		}
	}
	maps.DeleteFunc(next.Damaged, func(id, fault string) bool { return fault == "" || slices.Contains(removed, id) })
	if all {
		next.Verified = j.s.now()
	}
	return store(ctx, j.s.o.Groups, recordParameter, encode(next))
}

// firstFault reads a backup, and describes its first fault. It returns "" for an intact backup. Only the current backup
// is an error if it cannot be read, because an older one would otherwise stop the verification and pruning of all.
func (j *job) firstFault(ctx context.Context, b *backup.Backup, current string) (string, error) {
	if b.ID == current && b.State == backup.Unreadable {
		return "", errors.New(b.ID + ": " + b.Fault)
	}
	faults, err := b.Check(ctx, j.reporter("verifying backup "+b.ID))
	if err != nil && b.ID != current && ctx.Err() == nil {
		return b.ID + ": " + backup.CannotRead + err.Error(), nil
	}
	if err != nil || len(faults) == 0 {
		return "", err
	}
	j.s.o.Logger.Error("a backup is damaged or unreadable", "backup", b.ID, "file", faults[0].File, "fault", faults[0].What)
	return faults[0].File + ": " + faults[0].What, nil
}
