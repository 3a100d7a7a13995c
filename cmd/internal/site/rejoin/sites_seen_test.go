package rejoin

import (
	"slices"
	"testing"
)

func TestAStandbyOnLoopbackIsListedWithTheHostThatThePrimarySees(t *testing.T) {
	links := []string{"127.0.0.1:7500", "10.0.1.2:7500"}
	for sender, want := range map[string][]string{
		"10.0.1.1:40000":  {"10.0.1.1:7500", "10.0.1.2:7500"},
		"127.0.0.2:40000": links,
		"":                links,
	} {
		if got := seenFrom(links, sender); !slices.Equal(got, want) {
			t.Errorf("from %q, the addresses are %v", sender, got)
		}
	}
}
