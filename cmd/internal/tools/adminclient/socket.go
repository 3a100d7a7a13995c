package adminclient

import (
	"context"
	"net"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

// OverSocket returns a Client for the node that runs in a data directory of this host. It needs no
// login, because only the directory's owner can open the socket.
func OverSocket(dir string) *Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return datadir.Dial(ctx, dir) }
	return &Client{
		URL:  "http://localhost",
		User: ":",
		Hint: "is the node running in " + dir + "? Run this as the node's user, or with sudo",
		web:  &http.Client{Transport: withoutLogin{&http.Transport{DialContext: dial}}},
	}
}

// withoutLogin sends requests without credentials.
type withoutLogin struct{ next http.RoundTripper }

func (t withoutLogin) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Del("Authorization")
	return t.next.RoundTrip(r)
}
