package source

import (
	"net/http"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/link/wire"
)

func TestAReaderBelowTheFloorIsRefusedWithTheStepAndRetainsNoLog(t *testing.T) {
	at := wire.Position{Group: 1}
	for level, refused := range map[uint64]bool{0: false, 1: true, feature.Floor - 1: true, feature.Floor: false} {
		for path, request := range map[string]any{
			wire.PathRead: wire.ReadRequest{Reader: "reader", Level: level, After: at},
			wire.PathBeat: wire.Beat{Reader: "reader", Level: level, Positions: []wire.Position{at}},
		} {
			r := newRig(t, 5, nil)
			w := r.post(path, "", request)
			explained := w.Code == http.StatusConflict && strings.Contains(w.Body.String(), "upgrade them together")
			if explained != refused || (refused && len(r.notes.list) > 0) {
				t.Errorf("%s at level %d: status %d, notes %v", path, level, w.Code, r.notes.list)
			}
		}
	}
}
