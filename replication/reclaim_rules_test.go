package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

// The segments end with the entries 3, 5, 7 and 9.
func TestNoSegmentIsDroppedBeforeItsBodiesHaveMoved(t *testing.T) {
	decide(t, "long % reclaim", "first bodies", facts.Table{
		"":                       "first=8",
		"bodies=2":               "first=2 bodies=2",
		"bodies=4":               "first=4 bodies=4",
		"bodies=5":               "first=4 bodies=5",
		"bodies=3,6,9 log-KiB=1": "first=8 bodies=9",
		"bodies=3,4,6 log-KiB=1": "first=8",
		"bodies=3,4,6 log-KiB=1 evacuation-takes=500ms": "first=8",
		"bodies=3,4,6 log-KiB=1 evacuation-takes=501ms": "first=6 bodies=6",
		"bodies=3,6 log-KiB=150":                        "first=8",
		"bodies=3,6 log-KiB=1 hold=6":                   "first=6 bodies=6",
		"bodies=3,6 log-KiB=1 durable=6":                "first=6 bodies=6",
		"bodies=3,6 log-KiB=1 fails=Evacuate":           "first=2 bodies=3,6",
		"bodies=3,6 free-MiB=8":                         "first=8",
		"bodies=3,6 free-MiB=0":                         "first=2 bodies=3,6",
		"bodies=3 reclaim log-KiB=1":                    "first=2 bodies=3",
		"bodies=3 reclaim log-KiB=1 wait=500ms":         "first=8",
		"fails=Apply App=commit=10":                     "first=2",
	})
}

func TestTheHistoryKeepsTheFilesOfTruncatedSegments(t *testing.T) {
	decide(t, "long %", "first segments retired", facts.Table{
		"reclaim":                   "first=8 segments=2",
		"history reclaim":           "first=8 segments=5 retired=3",
		"history read-only reclaim": "first=8 segments=2",
		"history durable=4 reclaim read-only durable=8 reclaim": "first=8 segments=5 retired=3",
		"history reclaim reload-history=ours":                   "first=8 segments=5 retired=3",
		"history reclaim reload-history=theirs":                 "first=8 segments=5",
	})
}

func TestACheckpointFollowsNewEntries(t *testing.T) {
	decide(t, "round % > round", "checkpoint fatal", facts.Table{
		"wait=31s":                                "",
		"App=entries=1 wait=30s":                  "",
		"App=entries=1 wait=31s":                  "checkpoint",
		"App=entries=1 free-MiB=8 wait=2s":        "",
		"App=entries=1 free-MiB=8 wait=3s":        "checkpoint",
		"App=entries=1 wait=31s fails=Checkpoint": "checkpoint fatal",
	})
}
