package pairing

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/link/wire"
)

// The routes of pairing on the link port.
const (
	pathRedeem = "/link/v1/pair/redeem" // redemption, answered with welcome; open to any key
	pathNodes  = "/link/v1/pair/nodes"  // nodeList, answered with nodeList; for the other site
)

const callTimeout = 5 * time.Second

// redemption is the request in which a standby's node presents its invitation. The primary pins the
// client key of the request's TLS connection.
type redemption struct {
	Secret  string   `json:"secret"`
	Node    uint64   `json:"node"`
	Address string   `json:"address"`
	Members []uint64 `json:"members"` // of the new cluster, sorted; the first loads the snapshot
	Cluster string   `json:"cluster"` // the id that the first node proposes for it
}

// welcome is the primary's response to a valid invitation: the data that a node needs to start as a
// member of the standby.
type welcome struct {
	Cluster string         `json:"cluster"` // the standby's id
	Groups  int            `json:"groups"`
	Primary []api.PairNode `json:"primary"`
	Standby []api.PairNode `json:"standby"`
}

type nodeList struct {
	Nodes []api.PairNode `json:"nodes"`
}

// refusal is an error response to a pairing request that a retry cannot change.
type refusal string

func (r refusal) Error() string { return string(r) }

func refuse(format string, args ...any) error { return refusal(fmt.Sprintf(format, args...)) }

func newClient(host platform.Host, secure *tls.Config) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext: host.DialContext, TLSClientConfig: secure, IdleConnTimeout: time.Minute, TLSHandshakeTimeout: callTimeout,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       callTimeout,
	}
}

// call posts a request to a link port. The error is a refusal if the request is rejected
// permanently, ErrUnpinned if the server's key is unknown, and otherwise temporary.
func call(ctx context.Context, c *http.Client, address, path string, request, answer any) error {
	return post(ctx, c, address, path, request, func(body io.Reader) error { return wire.ReadJSON(body, answer) })
}

// post is call with a function that reads the body of a successful response.
func post(ctx context.Context, c *http.Client, address, path string, request any, read func(io.Reader) error) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+address+path, bytes.NewReader(encode(request)))
	if err != nil {
		return err
	}
	response, err := c.Do(r)
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		return failed.Err // the wrapping error only adds the URL
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return read(response.Body)
	}
	why := wire.Refusal{Reason: response.Status}
	_ = wire.ReadJSON(response.Body, &why)
	if response.StatusCode == http.StatusForbidden {
		return refusal(why.Reason)
	}
	return errors.New(why.Reason)
}

// reply sends an answer, or the error if there is one.
func reply(w http.ResponseWriter, answer any, err error) {
	switch {
	case err == nil:
		wire.WriteJSON(w, http.StatusOK, answer)
	case errors.As(err, new(refusal)):
		wire.WriteJSON(w, http.StatusForbidden, wire.Refusal{Reason: err.Error()})
	default:
		wire.WriteJSON(w, http.StatusServiceUnavailable, wire.Refusal{Reason: err.Error()})
	}
}
