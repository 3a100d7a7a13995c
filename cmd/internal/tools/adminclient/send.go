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
	response, err := begin(web, r, limit)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, nil, err
	}
	return response, body, nil
}

// begin sends a request, and returns the response before its body, which fails with ErrTooLarge after limit bytes.
func begin(web *http.Client, r *http.Request, limit int) (*http.Response, error) {
	r.Header.Set("Content-Type", "application/json")
	response, err := web.Do(r)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		return nil, withURL.Err
	} else if err != nil {
		return nil, err
	}
	response.Body = &boundedBody{response.Body, limit}
	return response, nil
}

type boundedBody struct {
	io.ReadCloser
	bytesLeft int
}

func (b *boundedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytesLeft -= n
	if b.bytesLeft < 0 {
		return 0, ErrTooLarge
	}
	return n, err
}
