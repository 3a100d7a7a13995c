package adminclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/transient"
)

// probeTimeout is how long a node may take to respond before it is skipped.
const probeTimeout = 3 * time.Second

// The fitness of a node for a command, from the worst to the best.
const (
	silent = iota
	starting
	responding
	wanted
)

// ChooseNode replaces a list of URLs with commas in c.URL by one. It prefers the first node that serves clients, or the
// first of a standby if c.AtStandby is set, and then one that responds. All requests of a command then reach that node,
// so no change is repeated at another.
func (c *Client) ChooseNode(ctx context.Context) error {
	if !strings.Contains(c.URL, ",") {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var failures []error
	chosen, best := "", silent
	for _, result := range c.probeAll(ctx) {
		p := <-result
		if p.fitness > best {
			chosen, best = p.url, p.fitness
		}
		if best == wanted {
			break
		}
		if p.err != nil {
			failures = append(failures, p.err)
		}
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

// probe is the result of asking one node.
type probe struct {
	url     string
	fitness int
	err     error
}

// probeAll asks all nodes at once, so that the timeouts of a lost site's nodes do not add up. The results are in the order of c.URL.
func (c *Client) probeAll(ctx context.Context) (results []chan probe) {
	atStandby := c.AtStandby
	for address := range strings.SplitSeq(c.URL, ",") {
		node := Client{URL: strings.TrimSpace(address), User: c.User, CA: c.CA, Timeout: probeTimeout, Pinned: true, Hint: "skipped"}
		result := make(chan probe, 1)
		results = append(results, result)
		go func() {
			fitness, err := node.fitness(ctx, atStandby)
			result <- probe{node.URL, fitness, err}
		}()
	}
	return results
}

// fitness also returns the reason why a node is silent or starting.
func (c *Client) fitness(ctx context.Context, atStandby bool) (int, error) {
	switch _, err := c.Ask(ctx, http.MethodGet, "/api/whoami", nil); {
	case errors.As(err, new(api.Unavailable)):
		return starting, err
	case transient.Is(err):
		return silent, err
	case err != nil: // the command itself reports a wrong login or certificate
		return wanted, nil
	}
	if atStandby {
		var link api.Link
		text, err := c.Ask(ctx, http.MethodGet, "/api/link", nil)
		if err != nil || c.Decode(text, &link) != nil || link.Role != api.RoleStandby {
			return responding, nil
		}
	} else if _, err := c.Ask(ctx, http.MethodGet, "/health/active", nil); errors.As(err, new(api.Unavailable)) || transient.Is(err) {
		return responding, nil
	}
	return wanted, nil
}
