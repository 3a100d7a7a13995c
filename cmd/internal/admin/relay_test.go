package admin

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestRelayRefusesBridgesAndLongResponses(t *testing.T) {
	for name, c := range map[string]struct {
		peer        net.Addr
		bytes, want int
	}{
		"the longest response": {&net.TCPAddr{}, relayedBytesMax, http.StatusOK},
		"a longer one":         {&net.TCPAddr{}, relayedBytesMax + 1, http.StatusInsufficientStorage},
		"a bridge":             {&net.UnixAddr{}, 1, http.StatusForbidden},
	} {
		handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, c.bytes)) })
		if status, _ := Relay(t.Context(), handler, Relayed{Peer: c.peer, Method: "GET", Path: "/api/x"}); status != c.want {
			t.Errorf("%s: %d, want %d", name, status, c.want)
		}
	}
}

// failingReader is a Reader whose groups answer until err is set.
type failingReader struct {
	Reader
	err error
}

func (r *failingReader) Err() error { return r.err }

func TestAListingWhoseGroupFailsHalfWayIsAnErrorAtEveryEntrance(t *testing.T) {
	h := &Handler{o: Options{Reader: func(context.Context) Reader { return &failingReader{} }}}
	handler := h.withReader(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write(make([]byte, answerBytes))
		h.on(r).State.(*failingReader).err = errors.New("no quorum")
		_, _ = w.Write([]byte("]"))
	}))
	if status, _ := Relay(t.Context(), handler,
		Relayed{Peer: &net.TCPAddr{}, Method: "GET", Path: "/api/x"}); status != http.StatusServiceUnavailable {
		t.Errorf("relayed: %d", status)
	}
	server := httptest.NewServer(handler)
	defer server.Close()
	response, err := server.Client().Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if _, err := io.ReadAll(response.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("over HTTP: %v", err)
	}
}
