package auth

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/replay"
)

// storm describes clients that reconnect at once from one address, and queue for a slow hash.
type storm struct {
	users   []string
	comings int // logins of each user
	limit   Limit
}

// run returns the numbers of successful logins and of slow hashes.
func (s storm) run(t *testing.T) (in, hashes int64) {
	var entered, slow atomic.Int64
	replay.Test(t, func(t *testing.T) {
		set := Static{}
		for _, name := range s.users {
			set[name] = User{Name: name, PasswordHash: hashSlowly("right", 1), Algorithm: AlgorithmSlow}
		}
		a := New(Options{Users: set, Iterations: 1, Limit: s.limit})
		a.verifier.verify = func(hash, algorithm, password string) bool {
			slow.Add(1)
			return Verify(hash, algorithm, password)
		}
		var taken []*fair.Turn
		for range a.verifier.turns.Capacity() {
			taken = append(taken, a.verifier.awaitTurn(fair.Source{}))
		}
		var wait sync.WaitGroup
		for _, name := range s.users {
			for range s.comings {
				wait.Go(func() {
					if _, err := a.Authenticate(name, "right", &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}); err == nil {
						entered.Add(1)
					}
				})
			}
		}
		synctest.Wait()
		for _, turn := range taken {
			turn.Release()
		}
		wait.Wait()
	})
	return entered.Load(), slow.Load()
}

func TestConcurrentIdenticalLoginsShareOneSlowHash(t *testing.T) {
	in, hashes := storm{users: []string{"app"}, comings: 500}.run(t)
	if limit := int64(newVerifier(1).turns.Capacity()); in != 500 || hashes > limit {
		t.Errorf("%d of 500 are in after %d slow hashes; at most %d are begun before one is known", in, hashes, limit)
	}
}

func TestRightLoginsThatWaitAreNotCountedAsFailures(t *testing.T) {
	var users []string
	for i := range 200 {
		users = append(users, fmt.Sprint("device-", i))
	}
	in, hashes := storm{users: users, comings: 1, limit: Limit{Burst: 40, Every: time.Hour}}.run(t)
	if in != 200 || hashes != 200 {
		t.Errorf("%d of 200 users of one source are in after %d slow hashes; all are right", in, hashes)
	}
}

// pausedLogins returns an Authenticator whose check of a password with a cheap hash waits for the given time.
func pausedLogins(pause func(password string) time.Duration) *Authenticator {
	users := Static{"app": {Name: "app", PasswordHash: HashPassword("right")}}
	a := New(Options{Users: users, Iterations: 1, Limit: Limit{Burst: 10, Every: time.Hour}})
	a.verifier.verify = func(hash, algorithm, password string) bool {
		if algorithm != AlgorithmSlow {
			time.Sleep(pause(password))
		}
		return Verify(hash, algorithm, password)
	}
	return a
}

func TestRightLoginsThatOverlapAreNotCountedAsFailures(t *testing.T) {
	for _, ip := range []net.IP{net.IPv4(192, 0, 2, 1), net.IPv4(127, 0, 0, 1)} {
		replay.Test(t, func(t *testing.T) {
			a := pausedLogins(func(string) time.Duration { return time.Second })
			var logins sync.WaitGroup
			for range 50 {
				logins.Go(func() {
					if _, err := a.Authenticate("app", "right", &net.TCPAddr{IP: ip}); err != nil {
						t.Errorf("a login from %v fails: %#v", ip, err)
					}
				})
			}
			logins.Wait()
		})
	}
}

func TestACachedLoginIsKnownToBeRightBeforeItIsCharged(t *testing.T) {
	v, hash := newVerifier(1), hashSlowly("right", 1)
	for _, cached := range []bool{false, true} {
		ok, _ := v.matches(fair.Source{}, hash, AlgorithmSlow, "right", func(matched bool) bool { return matched == cached })
		if !ok {
			t.Errorf("the rate limit was not told that matched is %v", cached)
		}
	}
}

func TestARightGuessAmongOverlappingWrongOnesIsLimited(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		a := pausedLogins(func(password string) time.Duration {
			if password == "right" {
				return 2 * time.Second
			}
			return time.Second
		})
		peer := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}
		var guesses sync.WaitGroup
		defer guesses.Wait()
		for range 50 {
			guesses.Go(func() { _, _ = a.Authenticate("app", "wrong", peer) })
		}
		if _, err := a.Authenticate("app", "right", peer); err == nil {
			t.Error("a guess that ends after 50 wrong ones is accepted, although 10 are allowed")
		}
	})
}

func TestTheSlowHashesOfOneAddressDoNotDelayAnother(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		users := Static{"slow": {Name: "slow", PasswordHash: hashSlowly("right", 1), Algorithm: AlgorithmSlow}}
		a := New(Options{Users: users, Iterations: 1})
		a.verifier.turns = fair.NewTurns(1)
		a.verifier.verify = func(hash, algorithm, password string) bool {
			if algorithm == AlgorithmSlow {
				time.Sleep(time.Second)
			}
			return Verify(hash, algorithm, password)
		}
		var crowd sync.WaitGroup
		defer crowd.Wait()
		for range 20 {
			for _, user := range []string{"slow", "unknown"} {
				crowd.Go(func() { _, _ = a.Authenticate(user, "guess", &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}) })
			}
		}
		synctest.Wait()
		began := time.Now()
		_, err := a.Authenticate("slow", "right", &net.TCPAddr{IP: net.IPv4(192, 0, 2, 2)})
		if took := time.Since(began); err != nil || took > 2*time.Second {
			t.Errorf("the login took %v, want the time of two hashes: %v", took, err)
		}
	})
}
