package admin

import (
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// contestedSite simulates a primary that refuses its clients.
type contestedSite struct{ Failover }

func (contestedSite) Contest() *api.Contest { return &api.Contest{Blocks: true} }

func TestAClusterThatRefusesClientsConfirmsNoMessageOverHTTP(t *testing.T) {
	h := &Handler{o: Options{Failover: contestedSite{}}}
	for _, r := range h.messageRoutes() {
		if !strings.HasSuffix(r.path, "publish") && path.Base(r.path) != "get" {
			continue
		}
		w := httptest.NewRecorder()
		r.serve(w, httptest.NewRequest(r.method, "/", strings.NewReader("not JSON")))
		if w.Code != http.StatusServiceUnavailable {
			t.Errorf("%s: %d %s", r.path, w.Code, w.Body)
		}
	}
}
