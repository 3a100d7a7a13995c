package declared

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
)

func TestANodeAtAnotherStepOfARotationIsNamed(t *testing.T) {
	for other, want := range map[string]int{"old new": 0, "old": 1, "new old": 1, "new": 1, "": 0, "unrelated": 0, "old unrelated": 0} {
		s := surveyBy("east1", "primary", "standby")
		s.Self.Secrets = map[string][]string{"admin-ca": {"old", "new"}}
		s.Answers[1].Secrets = map[string][]string{"admin-ca": strings.Fields(other)}
		if found := s.differences(); len(found) != want || (want > 0 && !strings.Contains(found[0].Why, "west1")) {
			t.Errorf("beside %q, the problems are %+v", other, found)
		}
	}
}

func TestASiteWithOtherHostsUnderItsNameIsUnlisted(t *testing.T) {
	sites := []config.Site{{Name: "east", Addresses: []string{"east1"}}}
	for _, c := range []struct {
		link, east string
		listed     bool
	}{{"east1", "empty", true}, {"other", "empty", false}, {"alias", "primary", true}, {"alias", "silent", true}} {
		if surveyBy("west1", c.east, "standby").lists(sites, roster.Site{Cluster: "c", Name: "east", Links: []string{c.link}}) != c.listed {
			t.Errorf("want %+v", c)
		}
	}
	s := surveyBy("east1", "primary", "standby")
	s.Self.Cluster, s.Answers[1].Unlisted = "c", "c"
	if found := s.differences(); len(found) != 1 {
		t.Errorf("the unlisted site has the problems %+v", found)
	}
}
