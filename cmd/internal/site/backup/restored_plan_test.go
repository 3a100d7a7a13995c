package backup

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestARestoredNodeNeverRunsTheAutomaticBackupsOfItsOriginal(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		original := start(t, c)
		automatic := folder{nodetest.Host().FS, t.TempDir()}
		nodetest.Call(t, original, http.MethodPut, "/api/backup", fmt.Sprintf(`{"to":%q}`, automatic.String()), http.StatusOK)
		reaches(t, automatic)
		take(t, o)
		if err := original.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
		before := list(t, automatic)

		into, _ := restoreTo(t, o.To, time.Time{})
		start(t, into)
		time.Sleep(time.Minute)
		if after := list(t, automatic); len(after) != len(before) {
			t.Errorf("the destination had %d backups before the restore, and has %d", len(before), len(after))
		}
	})
}

func TestARestoredClusterIsANewDeploymentForSidecars(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		original := start(t, c)
		before := nodetest.Dial(t, original).Properties["x-deployment"]
		take(t, o)
		nodetest.Stop(t, original)
		into, _ := restoreTo(t, o.To, time.Time{})
		after := nodetest.Dial(t, start(t, into)).Properties["x-deployment"]
		if before == nil || after == nil || after == before {
			t.Errorf("the deployment was %v, and is %v", before, after)
		}
	})
}
