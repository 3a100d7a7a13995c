package differential

import (
	"net/http"
	"testing"
)

// series is a surface whose seeds number a fixed list of cases, all of which are recorded. It has a node of
// its own, with the settings that restore the rules of one version of RabbitMQ.
type series struct {
	surface
	version string
	serial  bool // a case affects the whole broker
}

var everySeries = []series{
	requeueSeries("4.2", requeueCauses, queueKinds),
	requeueSeries("3.10", requeueCauses091, queueKinds[:3]),
	{surface{"active", playActiveConsumer, 2}, "4.2", false},
	{surface{"losses", playLoss, uint64(len(lossCases))}, "4.2", false},
	{surface{"alarms", playAlarm, uint64(len(alarms))}, "4.2", true},
}

func (s series) startNode(t *testing.T) target {
	if s.version == "3.10" {
		return startNodeLikeRabbitMQ42(t, "--quorum-delivery-limit=-1")
	}
	node := startNodeLikeRabbitMQ42(t)
	node.setAlarm = func(a alarm, limit int64) error {
		_, err := node.call(t.Context(), http.MethodPut, "node/alarm-limits", jsonObject{a.field: jsonObject{"bytes": limit}})
		return err
	}
	return node
}

// each calls f for the seed of every case.
func (s series) each(f func(seed uint64)) {
	if !s.serial {
		eachSeed(1, s.recorded, f)
		return
	}
	for seed := range s.recorded {
		f(seed + 1)
	}
}

func TestSeriesMatchTheRecordedAnswersOfRabbitMQ(t *testing.T) {
	for _, s := range everySeries {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			node, theirs := s.startNode(t), s.recording(t)
			s.each(func(seed uint64) {
				if text := compare(s.dialogue(t.Context(), node, seed), theirs[seed-1], &reach{}); text != "" {
					t.Errorf("case %d:\n%s", seed, text)
				}
			})
		})
	}
}
