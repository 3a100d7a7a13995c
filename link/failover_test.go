package link

import (
	"testing"

	"github.com/understudy-mq/understudy/link/source"
)

// noteTaker records the failover message of each heartbeat.
type noteTaker struct{ notes chan string }

func (n noteTaker) Beat(standby string, note []byte) { n.notes <- standby + ": " + string(note) }
func (noteTaker) Answer() []byte                     { return []byte("answer") }

func TestFailoverNotesPassOnlyWithATokenThatMayFence(t *testing.T) {
	primary := noteTaker{make(chan string, 2)}
	n := serve(t, newHistory(), func(o *source.Options) {
		o.Open = false
		o.Read = tokensOf(t, "read")
		o.Fence = tokensOf(t, "fence")
		o.Failover = primary
	})
	for token, want := range map[string]string{"read": "", "fence": "answer"} {
		l, heard := linkWithToken(t, token, n.address()), ""
		l.o.Replicas[1].(*replica).s.Source = sourceID
		l.o.Failover = func(string) []byte { return []byte(token) }
		l.o.Heard = func(_ string, note []byte) { heard = string(note) }
		if err := l.beat(t.Context(), 0); err != nil || heard != want {
			t.Errorf("with the token %q, the standby heard %q: %v", token, heard, err)
		}
	}
	if len(primary.notes) != 1 || <-primary.notes != standbyID+": fence" {
		t.Error("the primary did not take exactly the note that came with the fence token")
	}
}
