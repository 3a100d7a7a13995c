package declared

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/config"
)

func TestARestoreKnowsItsHostsInTheBackupOfEitherSite(t *testing.T) {
	var cfg config.Config
	cfg.SiteName = "east"
	cfg.Sites = "east=pod.local:7500,west=pod.west:7500"
	cfg.LinkAdvertise = "pod.east:7500"
	for recorded, want := range map[string]bool{
		cfg.Sites:                                true,
		"east=pod.east:7500,west=pod.local:7500": true,
		"east=pod.prod:7500,west=pod.local:7500": false,
		"east=pod.local:7500,west=pod.prod:7500": false,
		"west=pod.east:7500":                     false,
		"":                                       false,
	} {
		if listsNode(recorded, &cfg) != want {
			t.Errorf("for %q, want %t", recorded, want)
		}
	}
}
