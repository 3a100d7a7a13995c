package offline

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
)

func TestASearchNamesABackupThatCannotBeReadToItsEnd(t *testing.T) {
	for state, want := range map[backup.State]int{backup.Whole: 0, backup.Short: 1, backup.Damaged: 1, backup.Newer: 1} {
		list := []*backup.Backup{
			{ID: "old", State: backup.Whole, From: time.Unix(1, 0), Until: time.Unix(2, 0)},
			{ID: "new", State: state, From: time.Unix(2, 0), Until: time.Unix(3, 0)},
		}
		if _, gaps, err := backupsFor(list, "", 0, 0); err != nil || len(gaps) != want {
			t.Errorf("a backup that is %s gives the gaps %q: %v", state, gaps, err)
		}
	}
}
