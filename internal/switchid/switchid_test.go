package switchid

import "testing"

func TestAnIDExcludesEveryStandbyButItsTarget(t *testing.T) {
	for _, id := range []string{New("paris"), "9b2f6c1e-4a7d-8e38-b5c3-b6d293d89f09"} {
		if !HasTarget(id) || Excludes(id, "paris") || !Excludes(id, "london") || !Excludes(id, "") {
			t.Errorf("%s does not name exactly its target", id)
		}
		if id == New("paris") {
			t.Errorf("%s is repeated", id)
		}
	}
}

func TestTheIDOfAnOlderReleaseExcludesNoStandby(t *testing.T) {
	for _, id := range []string{"", "text", "9b2f6c1e-4a7d-4e38-b5c0-1d8e7f6a5b43"} {
		if HasTarget(id) || Excludes(id, "paris") {
			t.Errorf("%q names a target", id)
		}
	}
}
