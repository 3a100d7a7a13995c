package adminclient

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAResponseIsCompleteOrAnError(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/secret":
			panic(http.ErrAbortHandler)
		case "/short":
			w.Header().Set("Content-Length", "5")
		}
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, r.URL.Path)
	}))
	defer server.Close()
	for path, want := range map[string]error{"/fits": nil, "/large": ErrTooLarge, "/short": io.ErrUnexpectedEOF, "/secret": io.EOF} {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+path, nil)
		r.Close = true // each request has a connection of its own
		_, body, err := send(server.Client(), r, len("/fits"))
		if !errors.Is(err, want) || (err == nil && string(body) != path) || (err != nil && strings.Contains(err.Error(), "secret")) {
			t.Errorf("%s: got %q, %v; want the error %v", path, body, err, want)
		}
	}
}
