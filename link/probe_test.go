package link

import (
	"context"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
)

// conflicting is a fake primary that responds with a conflict, as a real one does to a request
// without a switchover id.
type conflicting struct{ t *testing.T }

func (c conflicting) Drain(_ context.Context, d wire.Drain) (wire.DrainAnswer, error) {
	if d.Switch != "" || d.Cluster != "" {
		c.t.Errorf("the probe could start a drain: %+v", d)
	}
	return wire.DrainAnswer{}, source.ErrConflict
}

func (conflicting) Fence(context.Context, wire.Fence) (wire.FenceAnswer, error) {
	return wire.FenceAnswer{}, source.ErrConflict
}

func linkWithToken(t *testing.T, token string, addresses ...string) *Link {
	return New(Options{
		Addresses: addresses,
		TokenFile: tokenFile(t, token),
		Name:      func() string { return "reader" },
		Cluster:   func() string { return standbyID },
		Groups:    []uint64{1},
		Replicas:  map[uint64]Replica{1: newReplica()},
		Active:    func() bool { return true },
		Logger:    discard(),
		Alert:     func() *wire.Alert { return &wire.Alert{ID: "of the standby"} },
	})
}

func primaryWithTokens(t *testing.T) *sourceNode {
	return serve(t, newHistory(), func(o *source.Options) {
		o.Open = false
		o.Read = tokensOf(t, "read")
		o.Fence = tokensOf(t, "fence")
		o.Switch = conflicting{t}
		o.Alert = func() *wire.Alert { return &wire.Alert{ID: "of the primary"} }
	})
}

func TestTheProbeAcceptsOnlyATokenThatMayFence(t *testing.T) {
	n, dead := primaryWithTokens(t), primaryWithTokens(t)
	dead.Close()
	for token, want := range map[string]string{"fence": "", "read": "--link-fence-token-file", "wrong": "--link-token-file"} {
		err := linkWithToken(t, token, dead.address(), n.address()).ProbeFence(t.Context())
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("token %q: %v, want %q", token, err, want)
		}
	}
	if err := linkWithToken(t, "fence", dead.address()).ProbeFence(t.Context()); err == nil || isRefusal(err) {
		t.Errorf("without a primary: %v", err)
	}
}

func TestHeartbeatsCarryAlertsBothWaysAndRefusalsAreRecorded(t *testing.T) {
	n := primaryWithTokens(t)
	server := n.Config.Handler.(*source.Server)
	reader := linkWithToken(t, "read", n.address())
	stranger := linkWithToken(t, "wrong", n.address())
	if err := reader.beat(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	if c, s := server.Contacts(), reader.Sources()[0]; len(c.Alerts) != 1 || c.Refused != "" ||
		s.Alert == nil || s.Alert.ID != "of the primary" || s.Refused {
		t.Errorf("after a beat: %+v and %+v", c, s)
	}
	_, _ = reader.ProbeFence(t.Context()), stranger.beat(t.Context(), 0)
	_ = stranger.shared.client.call(t.Context(), n.address(), wire.PathFence, wire.Fence{}, nil)
	if c := server.Contacts(); c.Refused != "127.0.0.1" || c.Unfenced != "" || !stranger.Sources()[0].Refused {
		t.Errorf("after a probe and a wrong token: %+v", c)
	}
	_ = reader.shared.client.call(t.Context(), n.address(), wire.PathFence, wire.Fence{}, nil)
	if c := server.Contacts(); c.Unfenced != "127.0.0.1" {
		t.Errorf("after a fence with a read token: %+v", c)
	}
}
