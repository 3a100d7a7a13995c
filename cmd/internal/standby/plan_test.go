package standby

import (
	"reflect"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestAPlanSaysWhatATakeOverLacksAndLoses(t *testing.T) {
	age := func(seconds float64) *float64 { return &seconds }
	why := "its history is another"
	standby := func(contact *float64, groups ...api.LinkGroup) api.Link {
		return api.Link{Role: "standby", Source: "0123456789", Sources: []api.LinkSource{{}, {ContactAge: contact}}, Groups: groups}
	}
	for name, c := range map[string]struct {
		link    api.Link
		planned bool
		missing []string
		loss    *float64
	}{
		"all is well":            {standby(age(0.1), api.LinkGroup{State: "following", CompleteAge: age(0.2)}, api.LinkGroup{State: "following", CompleteAge: age(0.4)}), true, []string{}, age(0.4)},
		"one group cannot tell":  {standby(age(0.1), api.LinkGroup{State: "following", CompleteAge: age(0.2)}, api.LinkGroup{State: "following"}), true, []string{}, nil},
		"the source is silent":   {standby(age(12), api.LinkGroup{State: "following", CompleteAge: age(12)}), false, []string{"No node of the source has answered for 12 seconds."}, age(12)},
		"a group has halted":     {standby(age(0.1), api.LinkGroup{Group: 3, State: "halted", Error: &why}), false, []string{"Group 3 does not follow its source: its history is another"}, nil},
		"this one is no standby": {api.Link{Role: "primary"}, false, []string{"This cluster is no standby."}, nil},
	} {
		p := planOf(&c.link)
		if p.Planned != c.planned || !reflect.DeepEqual(p.Missing, c.missing) || !reflect.DeepEqual(p.Loss, c.loss) {
			t.Errorf("%s: %+v", name, p)
		}
	}
}
