package source

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/platform"
)

func TestCommentsAreNotTokensAndNewTokensMustBeLong(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("# for the standby\n#retired\nq7z\n")
	var log strings.Builder
	tokens, err := OpenTokens(platform.Host{}, path, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	if tokens.has("# for the standby") || tokens.has("#retired") || !tokens.has("q7z") || !strings.Contains(log.String(), "is short") {
		t.Errorf("a comment is accepted, or the existing short token is refused or has no warning: %s", &log)
	}
	write("q7z\nshort-k9\n")
	if tokens.has("short-k9") || !tokens.has("q7z") || !strings.Contains(log.String(), "is refused") {
		t.Errorf("a new short token is not refused alone: %s", &log)
	}
	write("0123456789abcdef\n")
	if !tokens.has("0123456789abcdef") || tokens.has("q7z") || strings.Contains(log.String(), "q7z") ||
		strings.Contains(log.String(), "short-k9") {
		t.Errorf("the token was not replaced, or is in the log: %s", &log)
	}
}
