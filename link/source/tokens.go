package source

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/secretfile"
)

// tokensMax is how many tokens a file may hold: the present one and, while it is being replaced,
// its successor.
const tokensMax = 2

// tokenBytesMin is the minimum length of a new token.
const tokenBytesMin = 16

// Tokens holds the tokens of a file, one per line, and reloads them when the file changes.
type Tokens struct {
	host   platform.Host
	path   string
	logger *slog.Logger

	mu     sync.Mutex
	seen   stamp
	hashes [][sha256.Size]byte
}

type stamp struct {
	at   time.Time
	size int64
}

// OpenTokens reads a host's token file. It fails if the file is unreadable or has more than two tokens.
func OpenTokens(host platform.Host, path string, logger *slog.Logger) (*Tokens, error) {
	t := &Tokens{host: host, path: path, logger: logger}
	seen, hashes, err := t.read(true)
	if err != nil {
		return nil, err
	}
	t.seen = seen
	t.hashes = hashes
	return t, nil
}

// read parses the token file. A token that is too short is accepted only if the node started with
// it.
func (t *Tokens) read(starting bool) (seen stamp, hashes [][sha256.Size]byte, err error) {
	path := t.path
	info, err := t.host.Stat(path)
	if err != nil {
		return seen, nil, fmt.Errorf("link tokens: %w", err)
	}
	b, err := t.host.ReadFile(path)
	if err != nil {
		return seen, nil, fmt.Errorf("link tokens: %w", err)
	}
	tokens, err := secretfile.Tokens(b)
	if err != nil {
		return seen, nil, fmt.Errorf("link tokens: %s: %w", path, err)
	}
	if len(tokens) > tokensMax {
		return seen, nil, fmt.Errorf("link tokens: %s holds %d tokens, and the limit is %d, one per line", path, len(tokens), tokensMax)
	}
	if len(tokens) == 0 && len(b) > 0 {
		t.logger.Warn("a token file holds no token: lines that begin with # are comments", "file", path)
	}
	for _, token := range tokens {
		hash := sha256.Sum256([]byte(token))
		switch {
		case len(token) >= tokenBytesMin:
		case starting || slices.Contains(t.hashes, hash):
			t.logger.Warn("a link token is short: replace it with one from openssl rand -hex 32", "file", path, "minimum", tokenBytesMin)
		default:
			t.logger.Error("a new link token is refused because it is too short: use openssl rand -hex 32",
				"file", path, "minimum", tokenBytesMin)
			continue
		}
		hashes = append(hashes, hash)
	}
	return stamp{info.ModTime(), info.Size()}, hashes, nil
}

// any reports whether at least one token is configured. A nil Tokens has none.
func (t *Tokens) any() bool { return len(t.now()) > 0 }

// has reports, in constant time, whether presented is a valid token.
func (t *Tokens) has(presented string) bool {
	sum := sha256.Sum256([]byte(presented))
	found := 0
	for _, h := range t.now() {
		found |= subtle.ConstantTimeCompare(sum[:], h[:])
	}
	return found == 1
}

// now returns the tokens' hashes, after reloading the file if it has changed. If the file cannot be
// read, the previous tokens stay valid.
func (t *Tokens) now() [][sha256.Size]byte {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	info, err := t.host.Stat(t.path)
	if err == nil && (stamp{info.ModTime(), info.Size()}) == t.seen {
		return t.hashes
	}
	seen, hashes, err := t.read(false)
	switch {
	case err != nil && t.seen != (stamp{}):
		t.logger.Error("cannot reload the link tokens; the previous ones stay in use", "error", err)
		t.seen = stamp{}
	case err == nil:
		t.logger.Info("the link tokens were reloaded", "file", t.path, "tokens", len(hashes))
		t.seen = seen
		t.hashes = hashes
	}
	return t.hashes
}
