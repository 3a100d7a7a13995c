package source

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestOnlyAStandbyThatMayFenceSteersFailoverAndLogins(t *testing.T) {
	decide(t, "% beat", "hears-note answers-note clients", facts.Table{
		"notes":                         "clients=secure",
		"may-fence":                     "",
		"notes may-fence":               "hears-note answers-note clients=plain,secure",
		"notes may-fence cluster=other": "",
		"notes backup":                  "",
	})
}

func TestOnlyABackupEndsItsRetentionOrReportsItsProgress(t *testing.T) {
	decide(t, "% beat", "released backed-up open", facts.Table{
		"backup seed":                     "open",
		"backup seed done":                "released",
		"seed done":                       "open",
		"backup seed restorable":          "backed-up",
		"seed restorable":                 "open",
		"backup restorable cluster=other": "",
	})
}

func TestHeartbeatsDescribeTheOtherSiteForAWhile(t *testing.T) {
	decide(t, "%", "alerts sites plain encrypting", facts.Table{
		"beat":                                 "alerts=0 sites=0",
		"at=1,50 beat":                         "alerts=0 sites=0 plain",
		"at=1,50 site=x alert beat wait=3s":    "alerts=1 sites=1 encrypting",
		"at=1,50 site=x alert beat wait=4s":    "alerts=0 sites=1",
		"site=x alert beat reader=second beat": "alerts=2 sites=2",
		"site=x beat site= beat":               "alerts=0 sites=0",
	})
}
