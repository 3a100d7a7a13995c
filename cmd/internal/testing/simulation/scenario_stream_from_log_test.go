package simulation

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/diskfault"
)

func TestARecoveryRebuildsStreamsFromACompleteLog(t *testing.T) {
	RunVariants(t, 2, func(w *World) {
		s := newStock(w, 1, w.seed%2 == 0, false).fill()
		n := s.Nodes[0]
		n.Stop()
		_, err := diskfault.Hide(n.disk, dataDirs[2])
		w.Must("remove the streams", err)
		if r := s.recoverCopy(n, n.disk); len(r.missing)+len(r.report.Streams) > 0 {
			w.Errorf("the recovery loses %v, and reports %+v", r.missing, r.report)
		}
	})
}
