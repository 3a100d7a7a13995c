package node

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/link/wire"
)

// beat sends a primary one heartbeat of a standby that is connected but makes no progress.
func beat(t *testing.T, link string, b wire.Beat) (a wire.BeatAnswer) {
	t.Helper()
	body, err := json.Marshal(b)
	if err != nil {
		t.Error(err)
		return a
	}
	q, err := http.NewRequest(http.MethodPost, "http://"+link+wire.PathBeat, bytes.NewReader(body))
	if err != nil {
		t.Error(err)
		return a
	}
	q.Header.Set("Authorization", "Bearer secret")
	answer, err := nodetest.WebClient().Do(q)
	if err != nil {
		t.Error(err)
		return a
	}
	defer answer.Body.Close()
	if err := wire.ReadJSON(answer.Body, &a); err != nil || answer.StatusCode != http.StatusOK {
		t.Errorf("status %d, %v", answer.StatusCode, err)
	}
	return a
}

// startBeating sends heartbeats until the returned function is called.
func startBeating(t *testing.T, link string, b wire.Beat) (end func()) {
	t.Helper()
	done := make(chan struct{})
	var beating sync.WaitGroup
	beating.Go(func() {
		for {
			beat(t, link, b)
			select {
			case <-done:
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	})
	end = sync.OnceFunc(func() {
		close(done)
		beating.Wait()
	})
	t.Cleanup(end)
	return end
}

// fill grows the log beyond two segments. No queue gets the messages, so only the retention for a
// standby keeps them.
func fill(t *testing.T, n *Node) {
	t.Helper()
	ch, err := dial(t, n).Channel()
	if err != nil {
		t.Fatal(err)
	}
	defer ch.Close()
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	const megabytes = 150
	body := make([]byte, 1<<20)
	var last *amqp.DeferredConfirmation
	for range megabytes {
		if last, err = ch.PublishWithDeferredConfirm("", "nobody", false, false, amqp.Publishing{Body: body}); err != nil {
			t.Fatal(err)
		}
	}
	if !last.Wait() {
		t.Fatal("not confirmed")
	}
}

// only returns the primary's only log retention, as its API lists it.
func only(t *testing.T, n *Node) api.LinkHold {
	t.Helper()
	holds := n.site.Link().Holds
	if len(holds) != 1 {
		t.Fatalf("holds %+v", holds)
	}
	return holds[0]
}

// The primary's log grows while its standby is away. Both sides must show the retained log before
// it is dropped, and the remedy afterwards.
func TestAHoldThatIsLostShowsBeforeAndAfterAndANewSeedCuresIt(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		from.LinkHoldSeconds = 12
		source, standby := start(t, from), start(t, to)
		ready(t, source, standby)
		send(t, dial(t, source), "work", "kept")
		follows(t, source, standby)
		if h := only(t, source); h.State != "reserved" || !h.Holding || h.Left == 0 {
			t.Errorf("while it follows: %+v", h)
		}
		eventually(t, "the standby knows what is held for it", func() bool {
			h := standby.site.Link().Sources[0].Hold
			return h != nil && h.State == "reserved" && h.Holding
		})

		slow := wire.Beat{Reader: readerName(standby.ClusterID()), Standby: standby.ClusterID(), Cluster: source.ClusterID()}
		for _, g := range standby.groups.All() {
			slow.Positions = append(slow.Positions, wire.Position{Group: g, Position: standby.groups.Link(g).Position})
		}
		stop(t, standby)
		asking := startBeating(t, from.Link, slow)
		fill(t, source)
		eventually(t, "the log is longer for the standby's sake, and both sides can see it", func() bool {
			told, h := beat(t, from.Link, slow).Hold, only(t, source)
			return told != nil && told.State == "extended" && h.State == "extended" && h.Holding && h.Held > 64<<20
		})
		asking()
		eventually(t, "the hold is lost once nobody asks any more", func() bool { return only(t, source).State == "lost" })
		if h := only(t, source); h.Holding || !strings.Contains(h.Reason, "unreachable for more than 12s") ||
			!strings.Contains(h.Reason, "new copy of the data") {
			t.Errorf("lost: %+v", h)
		}

		standby = start(t, to)
		eventually(t, "the standby halts and says what is needed", func() bool {
			l := standby.site.Link()
			h := l.Sources[0].Hold
			for _, g := range l.Groups {
				if g.State == "halted" && strings.Contains(*g.Error, "a new copy of the data is needed") {
					return h != nil && h.State == "lost"
				}
			}
			return false
		})
		stop(t, standby)
		if err := os.RemoveAll(to.Data); err != nil {
			t.Fatal(err)
		}
		to.Data = filepath.Join(t.TempDir(), "anew")
		to.Standby, to.LinkSeed = false, 1
		standby = start(t, to)
		follows(t, source, standby)
		for _, h := range source.site.Link().Holds {
			if is := h.Name == readerName(standby.ClusterID()); is != h.Holding {
				t.Errorf("with a new standby: %+v", h)
			}
		}
		for _, g := range standby.site.Link().Groups {
			if g.Error != nil {
				t.Errorf("group %d: %s", g.Group, *g.Error)
			}
		}
	})
}
