package adminclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/transient"
)

// probeTimeout is how long a node may take to respond before the next one is tried.
const probeTimeout = 3 * time.Second

// chooseNode replaces a list of URLs with commas in c.URL by the first whose node responds. All
// requests of a command then reach that node, so no change is repeated at another. A node that is
// still starting is chosen only if no other responds.
func (c *Client) chooseNode(ctx context.Context) error {
	if !strings.Contains(c.URL, ",") {
		return nil
	}
	var failures []error
	chosen := ""
	for address := range strings.SplitSeq(c.URL, ",") {
		node := Client{URL: strings.TrimSpace(address), User: c.User, CA: c.CA, Timeout: probeTimeout, Pinned: true, Hint: "skipped"}
		_, err := node.Ask(ctx, http.MethodGet, "/api/whoami", nil)
		if errors.As(err, new(api.Unavailable)) {
			chosen = cmp.Or(chosen, node.URL)
		} else if !transient.Is(err) { // the command itself reports a wrong login or certificate
			chosen = node.URL
			break
		}
		failures = append(failures, err)
	}
	if chosen == "" {
		return fmt.Errorf("no node of --admin-url responds:\n%w", errors.Join(failures...))
	}
	c.URL = chosen
	if len(failures) > 0 && c.Progress != nil {
		fmt.Fprintf(c.Progress, "%v\nusing %s\n", errors.Join(failures...), chosen)
	}
	return nil
}
