package adminclient

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

func TestACommandReachesOnlyTheFirstNodeThatResponds(t *testing.T) {
	var changed sync.Map
	node := func(status int) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				changed.Store("http://"+r.Host, true)
			}
			if status == 0 {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(status)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	urls := []string{node(0), node(http.StatusServiceUnavailable), node(http.StatusOK), node(http.StatusOK)}
	c := Client{URL: strings.Join(urls, ","), User: "a:b"}
	if _, err := c.Ask(t.Context(), http.MethodPost, "/api/link/promote", nil); err != nil {
		t.Fatal(err)
	}
	for i, address := range urls {
		if _, got := changed.Load(address); got != (i == 2) {
			t.Errorf("node %d has received the change: %v", i, got)
		}
	}
	c = Client{URL: urls[0] + "," + node(0), User: "a:b"}
	if _, err := c.Ask(t.Context(), http.MethodGet, "/api/link", nil); err == nil || !strings.Contains(err.Error(), urls[0]) {
		t.Errorf("without a node that responds: %v", err)
	}
}

func TestAllNodesAreAskedAtOnceAndTheirOrderDecides(t *testing.T) {
	lastAsked := make(chan struct{})
	first := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-lastAsked:
		case <-r.Context().Done():
		}
	}))
	defer first.Close()
	asked := sync.OnceFunc(func() { close(lastAsked) })
	last := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked() }))
	defer last.Close()
	c := Client{URL: first.URL + "," + last.URL, User: "a:b"}
	if err := c.ChooseNode(t.Context()); err != nil || c.URL != first.URL {
		t.Errorf("chose %s (error: %v), want %s", c.URL, err, first.URL)
	}
}

func TestACommandFindsItsSiteInAnyOrder(t *testing.T) {
	node := func(role string, active int) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/health/active" {
				w.WriteHeader(active)
			}
			_, _ = w.Write([]byte(`{"role":"` + role + `"}`))
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	fenced, standby := node("primary", http.StatusServiceUnavailable), node("standby", http.StatusServiceUnavailable)
	primary := node("primary", http.StatusOK)
	for _, c := range []struct {
		urls      []string
		atStandby bool
		want      string
	}{
		{[]string{fenced, standby, primary}, false, primary},
		{[]string{primary, standby}, false, primary},
		{[]string{standby, fenced}, false, standby},
		{[]string{primary, fenced, standby}, true, standby},
		{[]string{fenced, primary}, true, fenced},
	} {
		client := Client{URL: strings.Join(c.urls, ","), User: "a:b", AtStandby: c.atStandby}
		if _, err := client.Ask(t.Context(), http.MethodGet, "/api/overview", nil); err != nil || client.URL != c.want {
			t.Errorf("%+v: chose %s (error: %v)", c, client.URL, err)
		}
	}
}
