// Package probe has the tests that the overlay's own test builds with the overlay.
package probe

import (
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"hash/fnv"
	"iter"
	oldrand "math/rand"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// sources are the ways in which runs of a Go program differ. Each passes its results to note.
var sources = map[string]func(note func(any)){
	"goroutines": func(note func(any)) {
		together(func(i int) {
			note(i)
			runtime.Gosched()
			note(i)
		})
	},
	"preemption and collections": func(note func(any)) {
		together(func(i int) {
			for range 200 {
				garbage.Store(new([1 << 16]byte))
			}
			note(i)
		})
	},
	"locks": func(note func(any)) {
		var mu sync.RWMutex
		together(func(i int) {
			for range 20 {
				mu.Lock()
				time.Sleep(time.Millisecond)
				note(i)
				mu.Unlock()
			}
		})
	},
	"coroutines": func(note func(any)) {
		together(func(i int) {
			next, stop := iter.Pull(slices.Values([]int{i}))
			defer stop()
			value, _ := next()
			note(value)
		})
	},
	"select": func(note func(any)) {
		closed := make(chan int)
		close(closed)
		for range 64 {
			select {
			case <-closed:
				note(1)
			case <-closed:
				note(2)
			}
		}
	},
	"timers": func(note func(any)) {
		for i := range 20 {
			time.AfterFunc(time.Second, func() { note(i) })
		}
		time.Sleep(2 * time.Second)
	},
	"math/rand":    func(note func(any)) { note(oldrand.Int()) },
	"math/rand/v2": func(note func(any)) { note(rand.Int()) },
	"crypto/rand":  func(note func(any)) { note(cryptorand.Text()) },
	"small maps":   func(note func(any)) { together(func(int) { iterate(note, 8, func(i int) int { return i }) }) },
	"string keys":  func(note func(any)) { iterate(note, 2000, func(i int) string { return fmt.Sprint(i) }) },
	"pointer keys": func(note func(any)) { iterate(note, 2000, func(int) *int { return anywhere() }) },
	"keys at reused addresses": func(note func(any)) {
		for range 100 {
			iterate(note, 20, func(int) *int { return anywhere() })
		}
	},
	"struct keys": func(note func(any)) {
		type key struct {
			name   string
			values [1]any
		}
		iterate(note, 2000, func(int) key { return key{"a", [1]any{anywhere()}} })
	},
	"a library's generator": func(note func(any)) {
		b := make([]byte, 10)
		_, _ = seededByTheClock.Read(b) // it never fails
		note(b)
	},
	"sync.Map": func(note func(any)) {
		var m sync.Map
		for i := range 100 {
			m.Store(anywhere(), i)
			m.LoadOrStore(anywhere(), -i)
		}
		for _, value := range m.Range {
			note(value)
		}
	},
	"contexts": func(note func(any)) {
		ctx, cancel := context.WithCancel(context.Background())
		for i := range 100 {
			context.AfterFunc(ctx, func() { note(i) })
		}
		cancel()
		synctest.Wait()
	},
	"pools": func(note func(any)) {
		var pool sync.Pool
		pool.Put(rand.Int())
		for range 1000 {
			garbage.Store(new([1 << 16]byte))
		}
		note(pool.Get())
	},
}

var seededByTheClock = oldrand.New(oldrand.NewSource(time.Now().UnixNano()))

var garbage atomic.Pointer[[1 << 16]byte]

// anywhere returns a pointer whose address depends on the garbage collector.
func anywhere() *int {
	garbage.Store(new([1 << 16]byte))
	return &new([64]int)[0]
}

func together(f func(i int)) {
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() { f(i) })
	}
	all.Wait()
}

func iterate[K comparable](note func(any), size int, key func(int) K) {
	m := map[K]int{}
	for i := range size {
		m[key(i)] = i
	}
	for k, i := range m {
		if m[k] != i {
			panic("a key is not found")
		}
		note(i)
	}
}

// TestSources prints a hash of the results of each source.
func TestSources(t *testing.T) {
	for name, source := range sources {
		t.Run(name, func(t *testing.T) {
			hash := fnv.New64a()
			replay.Test(t, func(*testing.T) { source(func(value any) { fmt.Fprintln(hash, value) }) })
			fmt.Printf("result of %s: %x\n", name, hash.Sum64())
		})
	}
}

// TestUpdateBetweenTwoLocks fails only if a lock ends a turn.
func TestUpdateBetweenTwoLocks(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		total := 0
		together(func(int) {
			mu.Lock()
			before := total
			mu.Unlock()
			mu.Lock()
			total = before + 1
			mu.Unlock()
		})
		if total != 20 {
			t.Error("an update is lost")
		}
	})
}

// TestLateGoroutine fails only if one goroutine falls far behind, which needs ranks.
func TestLateGoroutine(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		ready := false
		go func() { ready = true }()
		ping := make(chan int)
		go func() {
			for range ping {
			}
		}()
		for i := range 40 {
			ping <- i
		}
		close(ping)
		if !ready {
			t.Error("the goroutine is late")
		}
	})
}

func TestProcessPause(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := replay.NewProcess(0, time.Now())
		var mu sync.Mutex
		var events []string
		p.Do(func() {
			mu.Lock()
			time.AfterFunc(time.Second, func() {
				events = append(events, "timer")
				mu.Unlock()
			})
		})
		p.Pause()
		time.AfterFunc(time.Minute, func() {
			events = append(events, "resume")
			p.Resume()
		})
		mu.Lock()
		if got := strings.Join(events, " "); got != "resume timer" {
			t.Errorf("the events are %q", got)
		}
	})
}

func TestProcessStall(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := replay.NewProcess(0, time.Now())
		finished := 0
		p.Do(func() {
			for range 5 {
				time.AfterFunc(time.Second, func() { finished++ })
			}
		})
		p.Stall(3, time.Minute)
		during := finished
		synctest.Wait()
		if during != 4 || finished != 5 {
			t.Errorf("of 5 goroutines, %d finished during the stall and %d after it", during, finished)
		}
	})
}

func TestProcessDrift(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		began := time.Now()
		replay.NewProcess(0.25, began).Do(func() {
			check := func(step string, local time.Time, seconds time.Duration) {
				t.Helper()
				want := seconds * time.Second
				if local.Before(began.Add(want)) || local.Sub(began).Round(time.Microsecond) != want {
					t.Errorf("%s: the clock shows %v, want %v", step, local.Sub(began), want)
				}
				if got := replay.TrueNow().Sub(began).Round(time.Microsecond); got != want*4/5 {
					t.Errorf("%s: the true time is %v, want %v", step, got, want*4/5)
				}
			}
			due := replay.TrueTime(began.Add(5 * time.Second))
			time.Sleep(5 * time.Second)
			check("sleep", time.Now(), 5)
			if !due.Equal(replay.TrueNow()) {
				t.Errorf("TrueTime has predicted %v, and it is %v", due, replay.TrueNow())
			}
			ticker := time.NewTicker(5 * time.Second)
			defer ticker.Stop()
			check("first tick", <-ticker.C, 10)
			check("second tick", <-ticker.C, 15)
		})
	})
}
