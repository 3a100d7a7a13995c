package transport

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

// inquirer starts a transport without a cluster, which advertises a name and answers with its machine.
func inquirer(t *testing.T, network *simnet.Network, machine, advertised string, answers bool) *Transport {
	o := Options{Listen: ":1", Advertise: advertised + ":1", Network: network.Host(machine), Logger: slog.New(slog.DiscardHandler)}
	if answers {
		o.Inquired = func(_ context.Context, question []byte) []byte { return []byte(machine + " heard " + string(question)) }
	}
	end, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = end.Close() })
	return end
}

func TestAnInquiryIsAnsweredOrRefused(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		network := simnet.New(time.Millisecond)
		a := inquirer(t, network, "a", "a", true)
		b := inquirer(t, network, "b", "b", false)
		if answer, err := b.Inquire(t.Context(), "a:1", []byte("b")); string(answer) != "a heard b" {
			t.Errorf("got %q, %v", answer, err)
		}
		if _, err := a.Inquire(t.Context(), "b:1", nil); err == nil || !strings.Contains(err.Error(), errNoInquiries.Error()) {
			t.Errorf("a node without a handler: got %v", err)
		}
		if err := a.validate(&Hello{From: 2, To: 1}); !errors.Is(err, ErrUndecided) {
			t.Errorf("a member's hello to a node without a cluster: got %v", err)
		}
	})
}

func TestAPeerWhoseNameDoesNotResolveIsReachedOnceItHasCalled(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		network := simnet.New(time.Millisecond)
		a := inquirer(t, network, "a", "a", true)
		b := inquirer(t, network, "b", "unpublished", true)
		if _, err := a.Inquire(t.Context(), "unpublished:1", nil); err == nil {
			t.Fatal("an unknown name was reached")
		}
		if _, err := b.Inquire(t.Context(), "a:1", nil); err != nil {
			t.Fatal(err)
		}
		if answer, err := a.Inquire(t.Context(), "unpublished:1", []byte("a")); string(answer) != "b heard a" {
			t.Errorf("got %q, %v", answer, err)
		}
	})
}
