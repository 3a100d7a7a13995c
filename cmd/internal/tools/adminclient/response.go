package adminclient

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"
)

// response is a response whose body is still arriving. Only the waits for the node count towards its time limit, so that a
// listing survives a slow reader of the command's output.
type response struct {
	*http.Response
	cancel   context.CancelCauseFunc
	timeLeft time.Duration
	broken   error // why the body is incomplete
}

// await sends a request, and waits for the headers of its response.
func await(web *http.Client, r *http.Request, limit time.Duration) (*response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	x := &response{cancel: cancel, timeLeft: limit}
	defer x.countWait()()
	var err error
	if x.Response, err = begin(web, r.WithContext(ctx), BodyBytesMax); err != nil {
		cancel(nil)
		return nil, err
	}
	return x, nil
}

// countWait lets the time limit run until stop is called.
func (x *response) countWait() (stop func()) {
	began := time.Now()
	timer := time.AfterFunc(x.timeLeft, func() { x.cancel(context.DeadlineExceeded) })
	return func() {
		timer.Stop()
		x.timeLeft -= time.Since(began)
	}
}

// Read implements io.Reader.
func (x *response) Read(b []byte) (int, error) {
	defer x.countWait()()
	n, err := x.Body.Read(b)
	if err != nil && err != io.EOF {
		x.broken = err
	}
	return n, err
}

func (x *response) close() {
	_ = x.Body.Close() // it was only read
	x.cancel(nil)
}

// List requests a JSON list, and calls visit with each item as it arrives. An item is valid only during the call. An error
// may follow some items.
func (c *Client) List(path string, visit func(item []byte) error) error {
	var x *response
	err := c.attend(func(ctx context.Context) (err error) {
		x, err = c.open(ctx, http.MethodGet, path, nil)
		return err
	})
	if err != nil {
		return err
	}
	defer x.close()
	d := json.NewDecoder(x)
	first, err := d.Token()
	valid := err == nil && first == nil // null is an empty list
	if first == json.Delim('[') {
		for item := new(json.RawMessage); d.More() && d.Decode(item) == nil; {
			if err := visit(*item); err != nil {
				return err
			}
		}
		last, _ := d.Token() // nil after an error
		valid = last == json.Delim(']')
	}
	switch _, err := d.Token(); {
	case x.broken != nil:
		return c.unanswered(x.broken)
	case !valid || err != io.EOF:
		return c.unexpected()
	}
	return nil
}
