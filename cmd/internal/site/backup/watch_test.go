package backup

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/link/wire"
)

func TestABackupWaitsForANodeThatHasAnsweredLate(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		w := newWatch(nil, []string{"node"})
		began := time.Now()
		w.nodes[0] = nodeStatus{BeatAnswer: wire.BeatAnswer{Backups: true, Cluster: "c"}, asked: began.Add(-2 * fresh)}
		_, err := w.await(t.Context(), time.Minute)
		if !errors.Is(err, errNobody) || !strings.Contains(err.Error(), "node: it has not answered in time") {
			t.Errorf("the error is %v", err)
		}
		if waited := time.Since(began); waited != time.Minute {
			t.Errorf("the backup has waited for %v", waited)
		}
	})
}
