package main

import (
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
)

func TestARestoreNamesTheLaterBackupsThatAreDamaged(t *testing.T) {
	list := []*backup.Backup{
		{ID: "earlier", Cluster: "a", State: backup.Damaged, Began: time.Unix(1, 0)},
		{ID: "chosen", Cluster: "a", State: backup.Whole, Began: time.Unix(2, 0)},
		{ID: "foreign", Cluster: "z", State: backup.Damaged, Began: time.Unix(3, 0)},
		{ID: "skipped", Cluster: "a", State: backup.Damaged, Began: time.Unix(4, 0)},
	}
	if warnings := skippedBackups(t.Context(), list, list[1]); len(warnings) != 1 || !strings.Contains(warnings[0], "skipped") {
		t.Errorf("the warnings are %q", warnings)
	}
}
