package startup

import (
	"fmt"
	"testing"
)

func TestThePrimarysAddressesComeFromTheNewestPlaceThatMayNameThem(t *testing.T) {
	set, learnt, follows := []string{"set"}, []string{"learnt"}, []string{"follows"}
	for i, c := range []struct {
		setting []string
		rejoin  Rejoin
		want    string
	}{
		{nil, Rejoin{}, "[follows]"},
		{set, Rejoin{}, "[set]"},
		{nil, Rejoin{Sources: learnt}, "[learnt]"},
		{set, Rejoin{Sources: learnt}, "[set]"},
		{set, Rejoin{Sources: learnt, Overrides: true}, "[learnt]"},
	} {
		p := Decide(Settings{Primary: Primary{Addresses: c.setting}}, Directory{Node: 1, Rejoin: c.rejoin, Follows: follows}, Answers{})
		if got := fmt.Sprint(p.Primary.Addresses); got != c.want {
			t.Errorf("case %d: the addresses are %s", i, got)
		}
	}
}
