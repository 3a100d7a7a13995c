package backup

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestARestoredNodeRunsTheAutomaticBackupsOnlyOnceItIsLive(t *testing.T) {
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
		copied := start(t, into)
		nodetest.Call(t, copied, http.MethodPut, "/api/backup", fmt.Sprintf(`{"to":%q}`, automatic.String()), http.StatusConflict)
		time.Sleep(time.Minute)
		if after := list(t, automatic); len(after) != len(before) {
			t.Errorf("the destination had %d backups before the restore, and has %d", len(before), len(after))
		}
		nodetest.Call(t, copied, http.MethodPost, "/api/go-live", "", http.StatusNoContent)
		nodetest.Eventually(t, "the backups resume", func() bool { return len(list(t, automatic)) > len(before) })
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

func TestARestoredCopyFencesItsOriginalOnlyOnceItIsLive(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		c.LinkFenceTokenFile = c.LinkServeTokenFile
		original := start(t, c)
		take(t, o)
		into, _ := restoreTo(t, o.To, time.Time{})
		into.LinkSource, into.LinkTokenFile = c.Link, c.LinkServeTokenFile
		copied := start(t, into)
		fenced := func() bool {
			_, body := nodetest.Ask(t, original, "/api/link")
			return strings.Contains(body, `"fenced":true`)
		}
		time.Sleep(time.Minute)
		if fenced() {
			t.Error("the copy has fenced its original")
		}
		nodetest.Call(t, copied, http.MethodPost, "/api/go-live", "", http.StatusNoContent)
		nodetest.Eventually(t, "the original is fenced", fenced)
	})
}

func TestANewPlanKeepsTheRetentionAndTheEncryptionThatItDoesNotState(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, _ := source(t)
		n := start(t, c)
		key, err := age.GenerateHybridIdentity()
		if err != nil {
			t.Fatal(err)
		}
		to, recipient := t.TempDir(), key.Recipient().String()
		for _, x := range []struct {
			fields    string
			encrypted bool
		}{{`"keep":90,"encrypt_to":["` + recipient + `"]`, true}, {`"every_seconds":3600`, true}, {`"unencrypted":true`, false}} {
			nodetest.Call(t, n, http.MethodPut, "/api/backup", fmt.Sprintf(`{"to":%q,%s}`, to, x.fields), http.StatusOK)
			_, status := nodetest.Ask(t, n, "/api/backup")
			if !strings.Contains(status, `"keep":90`) || strings.Contains(status, recipient) != x.encrypted {
				t.Errorf("after %s, the status is %s", x.fields, status)
			}
		}
	})
}
