package esapi

import (
	"io"
	"net/http"
)

// Indices has what Jaeger calls.
type Indices struct {
	PutIndexTemplate func(name string, body io.Reader) (*http.Response, error)
}
