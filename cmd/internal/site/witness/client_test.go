package witness

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
)

func TestAStoreThatClosesKeptConnectionsPassesTheTest(t *testing.T) {
	store := NewMemory()
	var used sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, again := used.LoadOrStore(r.RemoteAddr, true); again {
			used.Delete(r.RemoteAddr)
			panic(http.ErrAbortHandler)
		}
		store.ServeHTTP(w, r)
	}))
	defer server.Close()
	w, err := Open(Options{URL: "consul+" + server.URL + "/mq"})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	checked := Check(t.Context(), w.Scratch, "race")
	wins, err := Race(t.Context(), slog.New(slog.DiscardHandler), w.Scratch, "race", "primary")
	if err := errors.Join(checked, err, Verify(t.Context(), w.Scratch, "race", wins)); err != nil {
		t.Error(err)
	}
}
