package bridge

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/replay"
)

// crowd is a supervisor whose bridges never connect. Those with a reconnect delay keep retrying,
// and the others end.
type crowd struct {
	*Supervisor
	t     *testing.T
	tally limits.Tally
	known map[Bridge]bool
}

// withCrowd calls f with a supervisor that has the maximum number of shovels. They have the given
// settings, and never manage to connect.
func withCrowd(t *testing.T, settings string, f func(*crowd)) {
	replay.Test(t, func(t *testing.T) {
		c := &crowd{t: t, known: map[Bridge]bool{}}
		c.Supervisor = New(Options{
			Logger: c.tally.Recording(slog.New(slog.DiscardHandler)),
			Known:  func() map[Bridge]bool { return c.known },
			Here:   func(_, _, _ string) (net.Conn, error) { return nil, errors.New("no broker") },
			Look:   Look{Queue: func(_, _ string) Demand { return Demand{} }},
		})
		for i := range bridgesMax {
			c.known[shovelWith(fmt.Sprint(i), settings)] = true
		}
		c.settle()
		f(c)
	})
}

const (
	retries = `"reconnect-delay":3600`
	ends    = `"reconnect-delay":0`
)

func shovelWith(name, settings string) Bridge {
	value := `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b",` + settings + `}`
	return Bridge{Vhost: "/", Component: ComponentShovel, Name: name, Value: value}
}

func (c *crowd) settle() {
	c.adjust(c.t.Context())
	synctest.Wait()
}

func (c *crowd) add(b Bridge) {
	c.known[b] = true
	c.settle()
}

// want checks the state of a bridge, and returns its status.
func (c *crowd) want(name, state string) Status {
	c.t.Helper()
	all := c.Status()
	i := slices.IndexFunc(all, func(s Status) bool { return s.Name == name })
	if i < 0 {
		c.t.Fatalf("%s has no status", name)
	}
	if s := all[i]; s.State != state || s.Queued() != (state == Waiting) {
		c.t.Errorf("%s is %s (%s), want %s", name, s.State, s.Reason, state)
	}
	return all[i]
}

func TestEndedBridgesLeaveTheirPlaces(t *testing.T) {
	for name, settings := range map[string]string{
		"without a reconnect":           ends,
		"with an invalid definition":    `"ack-mode":"unknown"`,
		"before their lifetime is over": ends + `,"src-delete-after-duration":3600`,
	} {
		t.Run(name, func(t *testing.T) {
			withCrowd(t, settings, func(c *crowd) {
				c.add(shovelWith("further", retries))
				c.want("0", Stopped)
				c.want("further", Retrying)
				if got := c.tally.Reached()[limits.Bridges]; got.Count > 0 {
					c.t.Errorf("reported %+v", got)
				}
			})
		})
	}
}

func TestABridgeOverTheLimitSaysWhyItWaits(t *testing.T) {
	withCrowd(t, retries, func(c *crowd) {
		c.add(shovelWith("further", retries))
		c.add(Bridge{Component: LinkOfQueue, Name: "q from up", Value: `{"upstream":"up","resource":"q"}`})
		if s := c.want("further", Waiting); !strings.Contains(s.Reason, "bridges that run on a node (1,000)") {
			c.t.Errorf("the reason is %q", s.Reason)
		}
		if s := c.want("q from up", Waiting); s.From.Upstream != "up" || s.To.Queue != "q" {
			c.t.Errorf("the link goes from %+v to %+v", s.From, s.To)
		}
		const subject = "2 not started, first the shovel 'further' in vhost '/'"
		if got := c.tally.Reached()[limits.Bridges]; got.Count != 2 || got.Subject != subject {
			c.t.Errorf("reported %+v, want %q", got, subject)
		}
	})
}

func TestWaitingBridgesStartInOrderWhenPlacesAreFree(t *testing.T) {
	withCrowd(t, retries, func(c *crowd) {
		c.add(shovelWith("deleted", retries))
		c.add(shovelWith("first", ends))
		c.add(shovelWith("second", retries))
		c.add(shovelWith("third", retries))
		delete(c.known, shovelWith("deleted", retries))
		delete(c.known, shovelWith("0", retries))
		c.settle()
		c.want("first", Stopped)
		c.want("second", Retrying)
		c.want("third", Waiting)

		c.known[shovelWith("1", retries)] = false // it moves to another node
		reports := c.tally.Reached()[limits.Bridges].Count
		c.settle()
		c.want("third", Retrying)
		if got := c.tally.Reached()[limits.Bridges]; got.Count != reports {
			c.t.Errorf("no bridge waits, but the report is %q", got.Subject)
		}
	})
}

func TestARestartOrAChangeNeitherTakesNorLosesAPlace(t *testing.T) {
	withCrowd(t, retries, func(c *crowd) {
		delete(c.known, shovelWith("0", retries))
		c.add(shovelWith("ended", ends))
		c.add(shovelWith("0", retries))
		c.add(shovelWith("further", retries))
		for _, name := range []string{"1", "ended", "further"} {
			if !c.Restart("/", ComponentShovel, name) {
				c.t.Errorf("%s is not here", name)
			}
		}
		synctest.Wait()
		delete(c.known, shovelWith("2", retries))
		c.add(shovelWith("2", `"reconnect-delay":60`))
		for name, state := range map[string]string{"1": Retrying, "2": Retrying, "ended": Waiting, "further": Waiting} {
			c.want(name, state)
		}
	})
}

func TestAPrefetchOverTheLimitIsReported(t *testing.T) {
	for component, format := range map[string]string{
		ComponentShovel: `{"src-prefetch-count":%d}`, LinkOfQueue: `{"definition":{"prefetch-count":%d}}`,
	} {
		for prefetch, want := range map[int]uint64{0: 0, prefetchMax: 0, prefetchMax + 1: 1} {
			var tally limits.Tally
			reportPrefetch(tally.Recording(slog.New(slog.DiscardHandler)), Bridge{
				Component: component,
				Value:     fmt.Sprintf(format, prefetch),
			})
			if got := tally.Reached()[limits.BridgePrefetch].Count; got != want {
				t.Errorf("%s with prefetch %d: %d reports, want %d", component, prefetch, got, want)
			}
		}
	}
}
