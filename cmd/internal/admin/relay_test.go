package admin

import (
	"net"
	"net/http"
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
