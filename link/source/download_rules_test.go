package source

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestTheLogAfterASnapshotIsRetainedWhileItIsLoaded(t *testing.T) {
	decide(t, "%", "noted", facts.Table{
		"seed":                             "noted=0,50 noted=1,50",
		"at=1,40 beat > seed":              "noted=0,50 noted=1,40",
		"renew":                            "",
		"seed > renew":                     "noted=0,50 noted=1,50",
		"backup seed > renew":              "",
		"seed wait=999ms > download=0,0,2": "(206)",
		"seed wait=1s > download=0,0,2":    "(206) noted=0,50 noted=1,50",
	})
}

func TestASnapshotIsKeptUntilItsStandbyHasAllOfIt(t *testing.T) {
	decide(t, "seed %", "open", facts.Table{
		"at=1,50 beat":                "open",
		"download=0,0,2 at=1,50 beat": "(206) open",
		"download=1,0,1 at=1,50 beat": "(206) open",
		"download=1,0,2 beat":         "(206) open",
		"download=1,0,2 download=0,0,2 at=1,50 beat download=1,0,2": "(206) (206) (404)",
		"download=2,0,2":                 "(404) open",
		"download=1,3,4":                 "(416) open",
		"wait=9m download=0,0,2 wait=9m": "(206) open",
		"wait=10m":                       "",
	})
}
