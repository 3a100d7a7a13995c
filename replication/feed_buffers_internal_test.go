package replication

import "testing"

// idleMachine is a state machine in which every node is registered, and no entry has effects.
type idleMachine struct {
	Machine
	applied uint64
}

func (m *idleMachine) Applied() (index, term uint64)                       { return m.applied, 1 }
func (m *idleMachine) Incarnation(uint64) (incarnation, nonce, seq uint64) { return 1, 1, 0 }

func (*idleMachine) Gather([]uint64) {}

// A new voter knows no effects from before its snapshot. If it becomes the leader, it can continue
// only the feeds that have passed that snapshot.
func TestAnIdleFeedAdvancesWhenTheVotersChange(t *testing.T) {
	const proxy = 9
	machine := &idleMachine{applied: 10}
	var reached uint64
	s := feedBuffers{machine: machine, left: map[uint64]uint64{}, nodes: map[uint64]*feedBuffer{}}
	s.send = func(to uint64, payload []byte, _ [][]byte) bool {
		frame, err := decodeFeedFrame(&reader{b: payload[1:]}, to)
		if err != nil {
			t.Fatal(err)
		}
		reached = frame.to
		return true
	}
	changeVoters := func(voters map[uint64]string) {
		if err := s.configure(machine.applied, firstMembership(voters).encode()); err != nil {
			t.Fatal(err)
		}
		s.round()
	}

	changeVoters(map[uint64]string{1: "a"})
	s.serve(proxy, feedRequest{cursor: 10, subscribe: true})
	machine.applied = 20
	changeVoters(map[uint64]string{1: "a", 2: "b"})
	if reached != 20 {
		t.Errorf("the feed has reached entry %d, but the voters changed at entry 20", reached)
	}
}

func TestAnAcknowledgementOfLostEntriesDoesNotEndALaterFeed(t *testing.T) {
	m := &idleMachine{applied: 10}
	var frames []*feedFrame
	s := feedBuffers{machine: m, voters: []uint64{1}, nodes: map[uint64]*feedBuffer{}}
	s.send = func(to uint64, payload []byte, _ [][]byte) bool {
		f, err := decodeFeedFrame(&reader{b: payload[1:]}, to)
		if err != nil {
			t.Fatal(err)
		}
		frames = append(frames, f)
		return true
	}
	s.serve(2, feedRequest{cursor: 50, subscribe: true})
	m.applied++
	s.serve(2, feedRequest{cursor: m.applied, subscribe: true, restart: true})
	if len(frames) != 1 || frames[0].lost {
		t.Errorf("got %d frames, want one frame that reports no lost effects", len(frames))
	}
}
