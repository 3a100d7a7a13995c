package node

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestAutomaticBackupsAreRefusedUntilTheUpgradeIsFinalized(t *testing.T) {
	t.Parallel()
	cfg := settings(t, 1)
	dir, err := datadir.Open(nil, cfg.Data, datadir.Program{Level: 2})
	succeeds(t, err)
	succeeds(t, dir.Claim(datadir.Identity{NodeID: cfg.NodeID, Groups: cfg.Groups}), dir.Close())
	plan := api.DefaultBackupPlan()
	plan.To = t.TempDir()
	body, err := json.Marshal(plan)
	succeeds(t, err)
	nodetest.Talk(t, serving(t, cfg), []nodetest.Exchange{
		{Method: "PUT", Path: "/api/backup", Body: string(body), Status: 409, Says: "finalize the upgrade"},
		{Method: "GET", Path: "/api/backup", Status: 200, Says: `"state":"off"`},
		{Method: "DELETE", Path: "/api/backup", Status: 204},
	})
	if files, err := os.ReadDir(plan.To); err != nil || len(files) > 0 {
		t.Errorf("the destination has %v: %v", files, err)
	}
}
