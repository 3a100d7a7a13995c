package link

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestABackupStoresOnlyEntriesThatContinueItsLog(t *testing.T) {
	decide(t, "%", "stored", facts.Table{
		"tap-read":                 "(ok) stored=2 stored=3",
		"tap-read=full":            "(short write) stored=2",
		"bad-entry=index tap-read": "(the primary's answer is corrupt: entry 4 of term...) stored=2",
		"bad-entry=hash tap-read":  "(diverged: entry 3 of the primary has rolling hash...) stored=2",
		"status=purged tap-read":   "(ok)",
		"down tap-read":            "(no answer from a: down)",
		"refuses=400 tap-read":     "(permanent: the primary refuses: no (400))",
		"refuses=401 tap-read":     "(permanent: the primary refuses the token:...)",
		"refuses=404 tap-read":     "(permanent: the primary does not serve replication:...)",
		"refuses=503 tap-read":     "(the primary refuses: no (503))",
	})
}

func TestABackupsDownloadResumesUnlessThatIsHopeless(t *testing.T) {
	decide(t, "%", "", facts.Table{
		"tap-file":                           "(whole)",
		"tap-file=full":                      "(io: read/write on closed pipe)",
		"range-status=404 tap-file wait=1ms": "(interrupted after 262144 of 262145 bytes: the...)",
		"range-status=503 tap-file wait=1s -range-status wait=1s":                    "(whole)",
		"range-status=503 tap-file wait=2s":                                          "(interrupted after 262144 of 262145 bytes: the...)",
		"range-status=200 tap-file wait=2s":                                          "(interrupted after 262144 of 262145 bytes: the...)",
		"range-status=202 tap-file -range-status wait=2ms":                           "(whole)",
		"down tap-file wait=1s -down range-status=503 wait=1s -range-status wait=1s": "(whole)",
	})
}

func TestOnlyAnIntactSnapshotOfThePrimaryIsAccepted(t *testing.T) {
	decide(t, "%", "progress measured", facts.Table{
		"fetch":                                "(ok) progress=0 progress=262144 progress=262145",
		"fetch > fetch":                        "(ok) progress=262145",
		"bad-ranges fetch":                     "(group 0: the primary's answer is corrupt: the...) progress=0 progress=262144 progress=262145",
		"bad-ranges fetch -bad-ranges > fetch": "(ok) progress=0 progress=262144 progress=262145",
		"cluster=other fetch":                  "(the node belongs to cluster other, not to the...)",
		"cluster=none fetch":                   "(the primary's answer is corrupt: an initial...)",
		"files=4098 fetch":                     "(the primary's answer is corrupt: an initial...)",
		"down fetch":                           "(no answer from a: down)",
		"measures fetch -measures wait=1s":     "(ok) progress=0 progress=262144 progress=262145 measured",
	})
	decide(t, "% cuts", "", facts.Table{
		"":             "(ok)",
		"cluster=none": "(a: the primary's answer is corrupt: 1 cuts of...)",
		"files=0":      "(a: the primary's answer is corrupt: 0 cuts of...)",
		"files=4098":   "(a: the primary's answer is corrupt: 4098 cuts of...)",
	})
}
