package adminclient

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestTheFallbackTakesOverOnceTheLoginIsRefused(t *testing.T) {
	refusals := 0
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, _, _ := r.BasicAuth(); user != "owner" {
			refusals++
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer node.Close()
	for _, pinned := range []bool{false, true} {
		refusals = 0
		c := Client{URL: node.URL, User: "guest:guest", Pinned: pinned, Fallback: &Client{URL: node.URL, User: "owner:"}}
		for range 2 {
			if _, err := c.Ask(t.Context(), http.MethodGet, "/api/overview", nil); (err != nil) != pinned {
				t.Errorf("pinned: %v, error: %v", pinned, err)
			}
		}
		if !pinned && refusals != 1 {
			t.Errorf("%d logins were refused", refusals)
		}
	}
}
