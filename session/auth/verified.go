package auth

import (
	"crypto/sha256"
	"runtime"
	"sync"

	"github.com/understudy-mq/understudy/internal/fair"
)

const (
	verifiedMax = 1 << 16 // logins that are remembered: 32 bytes each
	turnsMax    = 32      // concurrent slow hashes; well below Limit.Burst, because each is charged as a failure while it runs
)

// verifier checks passwords. It caches matches under a digest with a per-process secret, so that a
// reconnecting client does not cost a slow hash each time. It limits the concurrent slow hashes, to
// leave CPU for other work.
type verifier struct {
	secret []byte
	decoy  string // the hash to verify if the user has no slow hash
	turns  *fair.Turns
	verify func(hash, algorithm, password string) bool // Verify, except in tests

	mu      sync.Mutex
	matched map[[sha256.Size]byte]struct{}
}

func newVerifier(rounds int) *verifier {
	return &verifier{
		secret: random(sha256.Size), decoy: decoyHash(rounds), verify: Verify,
		turns: fair.NewTurns(min(max(1, runtime.GOMAXPROCS(0)/2), turnsMax)), matched: map[[sha256.Size]byte]struct{}{},
	}
}

// matches checks a password if the rate limit, the callback pay, allows the attempt; paid reports
// whether it did. A wrong password costs one slow hash whatever the algorithm, so that timing
// reveals nothing. An attempt that queues for a slow hash calls pay only when its turn comes, so
// that a reconnect storm does not exhaust the rate limit. It then checks the cache again, which an
// earlier attempt may have filled. The argument of pay reports whether the password has already
// matched without a slow hash.
func (v *verifier) matches(from fair.Source, hash, algorithm, password string, pay func(matched bool) bool) (ok, paid bool) {
	key := cacheKey(v.secret, algorithm+hash, password)
	if algorithm == AlgorithmSlow && !v.knows(key) {
		defer v.awaitTurn(from).Release()
	}
	matched := v.knows(key) || (algorithm != AlgorithmSlow && v.verify(hash, algorithm, password))
	switch {
	case !pay(matched):
		return false, false
	case matched:
		return true, true
	case algorithm != AlgorithmSlow:
		return v.refused(from, password), true
	case !v.slow(hash, password):
		return false, true
	}
	v.remember(key)
	return true, true
}

// slow verifies a password against a PBKDF2 hash. If the hash is empty or malformed, it spends the
// same time on a dummy hash.
func (v *verifier) slow(hash, password string) bool {
	if hash == "" || CheckHash(hash, AlgorithmSlow) != nil {
		hash = v.decoy
	}
	return v.verify(hash, AlgorithmSlow, password)
}

// refused computes a dummy PBKDF2 hash after a cheap hash did not match, so that all refusals take
// equally long. It always returns false.
func (v *verifier) refused(from fair.Source, password string) bool {
	defer v.awaitTurn(from).Release()
	v.verify(v.decoy, AlgorithmSlow, password)
	return false
}

// awaitTurn waits until a client may compute a slow hash.
func (v *verifier) awaitTurn(from fair.Source) *fair.Turn {
	turn := v.turns.Ask(from)
	turn.Wait(nil)
	return turn
}

func (v *verifier) knows(key [sha256.Size]byte) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	_, ok := v.matched[key]
	return ok
}

func (v *verifier) remember(key [sha256.Size]byte) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.matched) >= verifiedMax {
		for k := range v.matched { // evicts an arbitrary entry
			delete(v.matched, k)
			break
		}
	}
	v.matched[key] = struct{}{}
}
