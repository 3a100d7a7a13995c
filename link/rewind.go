package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/understudy-mq/understudy/link/wire"
)

// ErrRefused is wrapped by errors that a retry cannot resolve: the other cluster does not have the
// requested data, or no longer has it.
var ErrRefused = errors.New("the primary refuses")

// Cuts has, for each group, the last entry of a former primary that the promoted cluster replayed.
// Bytes is the size of the responses that reported them.
type Cuts struct {
	wire.Rewind
	Bytes int64
}

// AskCuts asks every node of a promoted cluster for the last entries that it replayed from the
// cluster former. Each node that answers retains its log from the promotion on for o.Reader.
// AskCuts fails if no node returns the cuts; the error wraps ErrRefused if any node refused.
func AskCuts(ctx context.Context, o SeedOptions, former string) (told Cuts, err error) {
	c := newClient(o.Host, o.TokenFile, o.TLS, nil)
	defer c.http.CloseIdleConnections()
	q := wire.RewindRequest{Reader: o.Reader, Standby: o.Standby, Cluster: former, OtherStandby: o.OtherStandby}
	var refused, failed []error
	for _, a := range o.Addresses {
		r, err := c.cuts(ctx, a, q, &told.Bytes)
		switch no := (*refusal)(nil); {
		case err == nil:
			told.Rewind = r
		case errors.As(err, &no) && no.status == http.StatusConflict:
			refused = append(refused, fmt.Errorf("%w: %s: %s", ErrRefused, a, no.reason))
		default:
			failed = append(failed, err)
		}
	}
	switch {
	case told.Cluster != "":
		return told, nil
	case len(refused) > 0:
		return told, errors.Join(refused...)
	}
	return told, errors.Join(failed...)
}

// cuts asks one node of the promoted cluster for the last entries that it replicated from the
// former primary, and adds the size of the response to bytes.
func (c *client) cuts(ctx context.Context, address string, q wire.RewindRequest, bytes *int64) (r wire.Rewind, err error) {
	ctx, cancel := context.WithTimeout(ctx, seedCall)
	defer cancel()
	answer, err := c.post(ctx, address, wire.PathRewind, q, nil)
	if err != nil {
		return r, err
	}
	defer answer.Body.Close()
	if err := wire.ReadJSON(io.TeeReader(answer.Body, (*tally)(bytes)), &r); err != nil {
		return r, fmt.Errorf("%s: %w", address, err)
	}
	if len(r.Cuts) == 0 || len(r.Cuts) > seedGroups || r.Cluster == "" {
		return r, fmt.Errorf("%s: %w: %d cuts of cluster %q", address, wire.ErrDamaged, len(r.Cuts), r.Cluster)
	}
	return r, nil
}

// tally is a writer that counts bytes.
type tally int64

func (t *tally) Write(b []byte) (int, error) {
	*t += tally(len(b))
	return len(b), nil
}
