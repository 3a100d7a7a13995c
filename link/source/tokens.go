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
	"github.com/understudy-mq/understudy/internal/tokenfile"
)

// tokensMax is how many tokens a file may hold: the present one and, while it is being replaced,
// its successor.
const tokensMax = 2

// tokenBytesMin is the length that a new token must have.
const tokenBytesMin = 16

// Tokens are the secrets of a file, one a line, read again when the file changes.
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

// OpenTokens reads the file of tokens at path. Errors: a file that cannot be read, or holds more
// than two.
func OpenTokens(path string, logger *slog.Logger) (*Tokens, error) {
	return OpenTokensOn(platform.Host{}, path, logger)
}

// OpenTokensOn is OpenTokens for a file of a host.
func OpenTokensOn(host platform.Host, path string, logger *slog.Logger) (*Tokens, error) {
	t := &Tokens{host: host, path: path, logger: logger}
	seen, hashes, err := t.read(true)
	if err != nil {
		return nil, err
	}
	t.seen = seen
	t.hashes = hashes
	return t, nil
}

// read reads the file. A short token counts if the node started with it.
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
	tokens := tokenfile.Parse(b)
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

// any says whether there is a token at all; without one the routes do not exist. A nil Tokens has
// none.
func (t *Tokens) any() bool { return len(t.now()) > 0 }

// has says whether presented is one of them.
func (t *Tokens) has(presented string) bool {
	sum := sha256.Sum256([]byte(presented))
	found := 0
	for _, h := range t.now() {
		found |= subtle.ConstantTimeCompare(sum[:], h[:])
	}
	return found == 1
}

// now answers the tokens as the file has them; where it cannot be read, as it last had them.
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
