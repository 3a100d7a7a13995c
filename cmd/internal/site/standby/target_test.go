package standby

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/switchid"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

func TestAPrimaryRefusesASwitchoverThatCouldPromoteTwoStandbys(t *testing.T) {
	own, foreign := switchid.New("b"), switchid.New("c")
	other := replication.Hold{Name: ReaderName("c")}
	for name, c := range map[string]struct {
		id                 string
		reader             replication.Hold
		cancelled, refused bool
	}{
		"two standbys":                     {id: own, reader: other},
		"no target, and a second standby":  {id: "random", reader: other, refused: true},
		"no target, and one without a log": {id: "random", reader: replication.Hold{Name: other.Name, State: replication.HoldLost}},
		"no target, and a backup":          {id: "random", reader: replication.Hold{Name: wire.BackupName("c")}},
		"no target, and no other standby":  {id: "random", reader: replication.Hold{Name: ReaderName("b")}},
		"a cancellation":                   {id: "random", reader: other, cancelled: true},
		"another standby's cancellation":   {id: foreign, reader: other, cancelled: true, refused: true},
	} {
		err := checkTarget(wire.Drain{Standby: "b", Switch: c.id, Cancelled: c.cancelled}, []replication.Hold{c.reader})
		if (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
