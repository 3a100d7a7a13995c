package elasticsearch

import (
	"errors"
	"net/http"

	"github.com/elastic/go-elasticsearch/v9/esapi"
)

// Config has what Jaeger sets.
type Config struct {
	Addresses                                 []string
	Username, Password                        string
	DiscoverNodesOnStart, CompressRequestBody bool
	Header                                    http.Header
	Transport                                 http.RoundTripper
}

// Client has what Jaeger reads.
type Client struct{ Indices *esapi.Indices }

// NewClient always returns an error.
func NewClient(Config) (*Client, error) {
	return nil, errors.New("this Jaeger was built without Elasticsearch")
}
