package session

import "testing"

// withholdAll connects publishers that fill their buffers, until one is not read beyond its first piece.
func withholdAll(flow *Flow, vhost string) (intakes []*Intake) {
	const piece = WithheldBytesMax / 4
	for {
		in := new(NewIntake(flow, WithheldBytesMax))
		in.Open(vhost, "user", nil)
		intakes = append(intakes, in)
		for !in.Full() {
			in.Withhold(piece)
		}
		if in.Withheld() == piece {
			return intakes
		}
	}
}

func TestABlockedVhostLeavesRoomForTheOthersWithheldInput(t *testing.T) {
	var flow Flow
	none := Credit{BytesReason: "full"}
	flow.Grant(map[string]Credit{"first": none, "second": none, "third": none}, Credit{}, nil)
	first := withholdAll(&flow, "first")
	for _, vhost := range []string{"second", "third"} {
		if read := len(withholdAll(&flow, vhost)) - 1; read < 4 {
			t.Errorf("only %d connections of vhost %s are read", read, vhost)
		}
	}
	for _, in := range first {
		in.Release(in.Withheld())
	}
	if again := withholdAll(&flow, "first"); len(again) < len(first)/2 {
		t.Errorf("after a release, %d connections are read, and %d were before", len(again), len(first))
	}
}
