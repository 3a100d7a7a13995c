package standby

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/switchid"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

func TestAPrimaryRefusesASwitchoverThatCouldPromoteTwoStandbys(t *testing.T) {
	own, foreign := switchid.New("b"), switchid.New("c")
	older, newer := replication.Hold{Name: ReaderName("c"), Level: 6}, replication.Hold{Name: ReaderName("c"), Level: 7}
	for name, c := range map[string]struct {
		id                 string
		reader             replication.Hold
		level              uint64
		cancelled, refused bool
	}{
		"two new standbys":                  {id: own, reader: newer},
		"an older second standby":           {id: own, reader: older, refused: true},
		"one that cannot read the log":      {id: own, reader: older, level: 7},
		"one whose log is gone":             {id: own, reader: replication.Hold{Name: older.Name, State: replication.HoldLost}},
		"a backup":                          {id: own, reader: replication.Hold{Name: wire.BackupName("c")}},
		"an older standby alone":            {id: "random", reader: replication.Hold{Name: ReaderName("b")}},
		"an older standby beside a new one": {id: "random", reader: newer, level: 7, refused: true},
		"a cancellation":                    {id: own, reader: older, cancelled: true},
		"another standby's cancellation":    {id: foreign, reader: newer, cancelled: true, refused: true},
	} {
		err := checkTarget(wire.Drain{Standby: "b", Switch: c.id, Cancelled: c.cancelled}, []replication.Hold{c.reader}, c.level)
		if (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
