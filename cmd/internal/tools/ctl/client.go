package ctl

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/internal/task"
)

// refusal is a response with an error status.
type refusal struct {
	status int
	reason string
}

func (r refusal) Error() string { return r.reason }

// hasStatus reports whether err is a response with the status.
func hasStatus(err error, status int) bool {
	var r refusal
	return errors.As(err, &r) && r.status == status
}

// orMissing returns missing if err is an HTTP 404 response, and otherwise err.
func orMissing(err, missing error) error {
	if hasStatus(err, http.StatusNotFound) {
		return missing
	}
	return err
}

// path escapes the segments and joins them into a path below /api.
func path(segments ...string) string {
	text := "/api"
	for _, s := range segments {
		if s == "." || s == ".." {
			text += "/" + s + ";"
		} else {
			text += "/" + url.PathEscape(s)
		}
	}
	return text
}

// request sends a request, and returns the body of a successful response. A []byte is sent as it
// is, and another body as JSON. prepare may change the request.
func (c *call) request(method, path string, body any, prepare ...func(*http.Request)) ([]byte, error) {
	if adminclient.HasEmptyName(path) {
		return nil, fail(exitData, "A name is empty")
	}
	text, raw := body.([]byte)
	if body != nil && !raw {
		text = []byte(jsonText(body))
	}
	r, err := c.newRequest(method, path, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	for _, change := range prepare {
		change(r)
	}
	response, text, err := adminclient.Send(c.web, r)
	switch {
	case errors.Is(err, adminclient.ErrTooLarge):
		return nil, fmt.Errorf("%w: ask for fewer columns", err)
	case err != nil:
		return nil, c.unreachable(err)
	case response.StatusCode/100 != 2:
		return text, refusalOf(response, text)
	}
	return text, nil
}

func refusalOf(response *http.Response, body []byte) error {
	var e api.Error
	_ = json.Unmarshal(body, &e) // the status is the reason otherwise
	return refusal{response.StatusCode, cmp.Or(strings.Join(e.Faults, "\n"), e.Reason, response.Status)}
}

// noResponse is the error of a request that the node has not answered.
type noResponse struct{ error }

func (e noResponse) Unwrap() error { return e.error }

func (c *call) unreachable(err error) error {
	if c.ctx.Err() != nil {
		return c.timedOut("the node has not responded; a change may still take effect")
	}
	return noResponse{fmt.Errorf("unable to reach the node: %w", err)}
}

func (c *call) timedOut(reason string) error {
	return fail(exitTimeout, "operation %s timed out after %v: %s", c.command.name(), c.timeout(), reason)
}

func (c *call) get(path string, v any) error {
	text, err := c.request(http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(v) != nil {
		return errors.New("unexpected response: check that " + urlVariable + " is the admin port of an Understudy node")
	}
	return nil
}

func (c *call) send(method, path string, body any, prepare ...func(*http.Request)) error {
	_, err := c.request(method, path, body, prepare...)
	return err
}

func (c *call) put(path string, body any) error { return c.send(http.MethodPut, path, body) }
func (c *call) delete(path string) error        { return c.send(http.MethodDelete, path, nil) }

func (c *call) exists(path string) (bool, error) {
	err := c.send(http.MethodGet, path, nil)
	return err == nil, orMissing(err, nil)
}

const pollInterval = 100 * time.Millisecond

// poll repeats attempt until it reports that it is done, or until ctx ends. It returns the last
// error that is not the timeout of a request.
func poll(ctx context.Context, attempt func() (done bool, err error)) (done bool, last error) {
	for {
		done, err := attempt()
		if ctx.Err() != nil && err != nil {
			return false, cmp.Or(last, err)
		}
		if last = err; done {
			return true, err
		}
		if !task.Sleep(ctx, pollInterval) {
			return false, last
		}
	}
}
