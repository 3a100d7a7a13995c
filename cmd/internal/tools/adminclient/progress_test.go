package adminclient

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func TestASlowRequestSaysWhyItsNodeIsNotReady(t *testing.T) {
	explained := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/health/ready" {
			http.Error(w, `{"reason":"no quorum"}`, http.StatusServiceUnavailable)
			return
		}
		select {
		case <-explained:
		case <-r.Context().Done():
		}
	}))
	defer s.Close()
	progress, out := io.Pipe()
	defer out.Close()
	go func() {
		defer progress.Close()
		for lines := bufio.NewScanner(progress); lines.Scan(); {
			if strings.Contains(lines.Text(), "no quorum") {
				close(explained)
				return
			}
		}
	}()
	c := Client{URL: s.URL, User: "guest:guest", Status: console.Reporter{Out: out, Terminal: true}}
	if _, err := c.Get("/api/slow"); err != nil {
		t.Errorf("no line of progress has named the cause: %v", err)
	}
}
