package esapi

import (
	"io"
	"net/http"
)

// Indices is a stub with only the functions that Jaeger calls.
type Indices struct {
	PutIndexTemplate func(name string, body io.Reader) (*http.Response, error)
}
