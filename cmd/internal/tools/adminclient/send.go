package adminclient

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// BodyBytesMax bounds the body of a response.
const BodyBytesMax = 256 << 20

// ErrTooLarge is the error for a response above BodyBytesMax.
var ErrTooLarge = fmt.Errorf("the response exceeds the limit of %d bytes", BodyBytesMax)

// HasEmptyName reports whether a segment of the path is empty. Such a path must not be sent,
// because it would name the list instead of an object.
func HasEmptyName(path string) bool {
	return strings.Contains(path, "//") || strings.HasSuffix(path, "/")
}

// Send sends a request with a JSON body, and returns the response, of any status, with its body.
// An error other than ErrTooLarge means that no complete response has arrived.
func Send(web *http.Client, r *http.Request) (*http.Response, []byte, error) {
	return send(web, r, BodyBytesMax)
}

func send(web *http.Client, r *http.Request, limit int) (*http.Response, []byte, error) {
	r.Header.Set("Content-Type", "application/json")
	response, err := web.Do(r)
	if err != nil {
		if withURL := (*url.Error)(nil); errors.As(err, &withURL) {
			err = withURL.Err
		}
		return nil, nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, int64(limit)+1))
	if len(body) > limit {
		err = ErrTooLarge
	}
	if err != nil {
		return nil, nil, err
	}
	return response, body, nil
}
