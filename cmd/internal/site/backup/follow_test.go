package backup

import (
	"context"
	"errors"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/link/wire"
)

// follow runs a continuous backup until the returned function is called.
func follow(t *testing.T, o RunOptions) (end func()) {
	t.Helper()
	o.Follow = true
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan error, 1)
	go func() {
		_, err := Run(ctx, o)
		over <- err
	}()
	ended := false
	end = func() {
		t.Helper()
		if ended {
			return
		}
		ended = true
		cancel()
		select {
		case err := <-over:
			if err != nil {
				t.Errorf("following ended with %v", err)
			}
		case <-time.After(nodetest.Timeout):
			t.Error("following does not end")
		}
	}
	t.Cleanup(end)
	return end
}

// reaches waits until the newest backup's recovery point is later than the time of the call, and
// returns that backup.
func reaches(t *testing.T, p Place) (b *Backup) {
	t.Helper()
	now := time.Now()
	nodetest.Eventually(t, "a backup has what there is", func() bool {
		l := list(t, p)
		if len(l) == 0 {
			return false
		}
		b = l[len(l)-1]
		return b.Until.After(now)
	})
	return b
}

func TestAQueueThatWasDeletedIsBackWithItsMessagesAtTheMomentBefore(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace.Mark = 50 * time.Millisecond
		n := start(t, c)
		client := nodetest.Dial(t, n)
		nodetest.Send(t, client, "orders", "early")
		end := follow(t, o)
		reaches(t, o.To)
		nodetest.Send(t, client, "orders", "late")
		time.Sleep(2 * time.Millisecond) // separates the restore time from the entries' millisecond timestamps
		before := time.Now()
		time.Sleep(2 * time.Millisecond)
		nodetest.Call(t, n, "DELETE", "/api/queues/%2F/orders", "", 204)
		nodetest.Send(t, client, "other", "later")
		reaches(t, o.To)
		end()

		to, _ := restoreTo(t, o.To, before)
		m := start(t, to)
		other := nodetest.Dial(t, m)
		for _, want := range []string{"early", "late"} {
			if body := nodetest.Take(t, other, "orders"); body != want {
				t.Errorf("got %q, want %q", body, want)
			}
		}
		if status, _ := nodetest.Ask(t, m, "/api/queues/%2F/other"); status != 404 {
			t.Errorf("a queue is there that was made later: %d", status)
		}
		nodetest.Stop(t, m)
		to, _ = restoreTo(t, o.To, time.Time{})
		m = start(t, to)
		if status, _ := nodetest.Ask(t, m, "/api/queues/%2F/orders"); status != 404 {
			t.Errorf("at the end the queue is there: %d", status)
		}

		for at, says := range map[time.Time]string{
			before.Add(-time.Hour): "no backup covers", before.Add(time.Hour): "no backup covers",
		} {
			if _, err := restored(t, o.To, at, nodetest.Settings(t, 1)); err == nil || !strings.Contains(err.Error(), says) {
				t.Errorf("restored to %v: %v", at, err)
			}
		}
	})
}

func TestABackupResumesWhereItWasStopped(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		n := start(t, c)
		client := nodetest.Dial(t, n)
		nodetest.Send(t, client, "work", "1")
		end := follow(t, o)
		first := reaches(t, o.To)
		end()
		nodetest.Send(t, client, "work", "2")
		o.Pace.Mark = 50 * time.Millisecond
		end = follow(t, o)
		if b := reaches(t, o.To); b.ID != first.ID || b.State != Whole {
			t.Errorf("%+v does not go on with %s", b, first.ID)
		}
		end()
		to, _ := restoreTo(t, o.To, time.Time{})
		m := start(t, to)
		other := nodetest.Dial(t, m)
		for _, want := range []string{"1", "2"} {
			if body := nodetest.Take(t, other, "work"); body != want {
				t.Errorf("got %q, want %q", body, want)
			}
		}
	})
}

func TestAStoppedBackupWaitsForANodeThatLacksTheLastConfirmedMessage(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		n := start(t, c)
		var lags atomic.Bool
		forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.Link})
		forward.Transport = nodetest.WebClient().Transport
		o.Sources = []string{serveHTTP(t, nodetest.Host(), "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == wire.PathRead && lags.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			forward.ServeHTTP(w, r)
		})}
		end := follow(t, o)
		reaches(t, o.To)
		lags.Store(true)
		nodetest.Send(t, nodetest.Dial(t, n), "work", "last")
		time.AfterFunc(2*time.Second, func() { lags.Store(false) })
		end()
		wantRestored(t, o.To, time.Time{}, "last")
	})
}

// When a new backup replaces the previous one, the buffered entries are still written to the
// previous one.
func TestEveryMomentIsInABackupWhileTheNextOneBegins(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace.Mark = time.Minute
		o.Pace.Piece = time.Minute
		o.Pace.Renew = 500 * time.Millisecond
		o.Pace.Again = time.Millisecond
		n := start(t, c)
		client := nodetest.Dial(t, n)
		end := follow(t, o)
		whole := func() (n int) {
			for _, b := range list(t, o.To) {
				if b.State == Whole {
					n++
				}
			}
			return n
		}
		nodetest.Eventually(t, "a backup", func() bool { return whole() > 0 }) // a second backup may already have begun
		nodetest.Send(t, client, "work", "1")
		had := whole()
		nodetest.Eventually(t, "another backup", func() bool { return whole() > had })
		end()
		l := list(t, o.To)
		for i := range l[1:] {
			if l[i].Until.Before(l[i+1].From) {
				t.Errorf("no backup has what was between %v and %v", l[i].Until, l[i+1].From)
			}
		}
	})
}

func TestEveryDamagedFileIsNamedAndPreventsTheRestore(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		n := start(t, c)
		nodetest.Send(t, nodetest.Dial(t, n), "work", "1")
		take(t, o)
		files, err := o.To.List(t.Context())
		if err != nil || len(files) < 5 {
			t.Fatalf("%v, %v", files, err)
		}
		for _, f := range files {
			at := filepath.Join(o.To.String(), f.Name)
			was, err := os.ReadFile(at)
			if err != nil {
				t.Fatal(err)
			}
			now := append([]byte(nil), was...)
			now[len(now)/2] ^= 1
			if err := os.WriteFile(at, now, 0o600); err != nil {
				t.Fatal(err)
			}
			faults, err := Verify(t.Context(), list(t, o.To)[0], func(int64, int64) {})
			if err != nil || len(faults) != 1 || !strings.Contains(faults[0].File+faults[0].What, f.Name) {
				t.Errorf("%s was changed: %v, %v", f.Name, faults, err)
			}
			into := nodetest.Settings(t, 1)
			if _, err := restored(t, o.To, time.Time{}, into); err == nil || !strings.Contains(err.Error(), f.Name) {
				t.Errorf("%s was changed, and restored: %v", f.Name, err)
			}
			if left, err := os.ReadDir(into.Data); (err != nil && !errors.Is(err, os.ErrNotExist)) || len(left) > 1 {
				t.Errorf("a refused restore has left %v, %v", left, err)
			}
			if err := os.WriteFile(at, was, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestTwoRunsThatContinueOneBackupKeepItIntact(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		client := nodetest.Dial(t, start(t, c))
		o.HandOver = true
		endFirst := follow(t, o)
		reaches(t, o.To)
		o.Pace.Piece *= 3 // the runs divide the log into different files
		endSecond := follow(t, o)
		const messages = 40
		for i := range messages {
			nodetest.Send(t, client, "work", strconv.Itoa(i))
			time.Sleep(o.Pace.Poll)
		}
		time.Sleep(time.Second)
		endFirst()
		endSecond()
		if all := list(t, o.To); len(all) != 1 || len(all[0].pieces) == all[0].pieces[len(all[0].pieces)-1].number {
			t.Fatal("the runs did not write to the same backup")
		}
		to, _ := restoreTo(t, o.To, time.Time{})
		client = nodetest.Dial(t, start(t, to))
		for i := range messages {
			if body := nodetest.Take(t, client, "work"); body != strconv.Itoa(i) {
				t.Fatalf("restored message %d is %q", i, body)
			}
		}
	})
}

func TestABackupWhoseLastLogFileIsCorruptIsReplaced(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace.Mark = 50 * time.Millisecond
		client := nodetest.Dial(t, start(t, c))
		end := follow(t, o)
		reaches(t, o.To)
		nodetest.Send(t, client, "work", "1")
		end()
		first := list(t, o.To)[0]
		if err := os.Truncate(filepath.Join(o.To.String(), first.pieces[len(first.pieces)-1].Name), 10); err != nil {
			t.Fatal(err)
		}
		end = follow(t, o)
		if reaches(t, o.To).ID == first.ID {
			t.Error("the damaged backup was resumed")
		}
		end()
		wantRestored(t, o.To, time.Time{}, "1")
	})
}

func TestAResumedBackupWritesEntriesByTheTimeOfTheirCommit(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace = DefaultPace
		client := nodetest.Dial(t, start(t, c))
		end := follow(t, o)
		time.Sleep(3 * time.Second)
		end()
		for _, pause := range []time.Duration{5 * time.Second, 20 * time.Second} {
			sent := time.Now().Truncate(time.Millisecond)
			nodetest.Send(t, client, "work", "1")
			time.Sleep(pause)
			end = follow(t, o)
			time.Sleep(max(10*time.Second-pause, 3*time.Second))
			if all := list(t, o.To); len(all) != 1 || all[0].Until.Before(sent) {
				t.Errorf("after a pause of %v, the first of %d backups ends %v before the message", pause, len(all), sent.Sub(all[0].Until))
			}
			end()
		}
	})
}

func TestABackupThatIsDueForRenewalIsResumedUntilTheNextIsComplete(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace.Renew = 10 * time.Second
		client := nodetest.Dial(t, start(t, c))
		end := follow(t, o)
		time.Sleep(3 * time.Second)
		end()
		time.Sleep(o.Pace.Renew)
		nodetest.Send(t, client, "work", "1")
		end = follow(t, o)
		time.Sleep(5 * time.Second)
		end()
		if all := list(t, o.To); len(all) != 2 || all[0].Until.Before(all[1].From) {
			t.Errorf("there are %d backups, and the first ends at %v", len(all), all[0].Until)
		}
	})
}

func TestABackupThatIsRemovedWhileItIsWrittenIsReplaced(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace = DefaultPace
		client := nodetest.Dial(t, start(t, c))
		end := follow(t, o)
		time.Sleep(3 * time.Second)
		if err := remove(t.Context(), o.To, list(t, o.To)[0].ID); err != nil {
			t.Fatal(err)
		}
		nodetest.Send(t, client, "work", "1")
		time.Sleep(15 * time.Second)
		end()
		wantRestored(t, o.To, time.Time{}, "1")
	})
}
