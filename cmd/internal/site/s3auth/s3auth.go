package s3auth

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/understudy-mq/understudy/internal/platform"
)

const (
	requestTimeout = 10 * time.Second // for each request to a service that issues credentials
	renewalPause   = 30 * time.Second // between failed renewals of credentials that are still valid
)

// ErrNone means that the host has no S3 credentials.
var ErrNone = errors.New("no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, put them in ~/.aws/credentials " +
	"(AWS_PROFILE), provide a web identity or a container role, or set --s3-instance-role")

// Options configure the search for credentials.
type Options struct {
	Host         platform.Host // provides the network
	InstanceRole bool          // allows requests to the instance metadata service
}

// Find returns the first credentials that are configured: the AWS variables, the AWS profile, a web
// identity, a container's role, or the instance's role. A role is requested at its first use.
func Find(o Options) (*credentials.Credentials, error) {
	client := &http.Client{
		Timeout:       requestTimeout,
		Transport:     &http.Transport{DialContext: o.Host.DialContext, Proxy: proxyForHTTPS, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	hasKeys := func(p credentials.Provider) bool {
		v, err := p.RetrieveWithCredContext(&credentials.CredContext{Client: client})
		return err == nil && v.AccessKeyID != "" && v.SecretAccessKey != ""
	}
	r := &renewing{client: client}
	// The IAM provider selects its service by the same variables, in the same order. Without any of
	// them it contacts the instance metadata service, so it must never be the default case.
	switch {
	case hasKeys(new(credentials.EnvAWS)):
		return credentials.NewEnvAWS(), nil
	case hasKeys(new(credentials.FileAWSCredentials)):
		r.name = "the AWS profile"
		r.provider = new(credentials.FileAWSCredentials)
	case os.Getenv("AWS_PROFILE") != "":
		return nil, errors.New("the profile in AWS_PROFILE provides no S3 credentials: check ~/.aws/credentials, or unset the variable")
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		r.name = "the web identity (AWS_WEB_IDENTITY_TOKEN_FILE)"
		r.provider = &credentials.IAM{Endpoint: cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"))}
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "", os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		r.name = "the container's role"
		r.provider = new(credentials.IAM)
	case o.InstanceRole:
		r.name = "the instance's role (--s3-instance-role)"
		r.provider = &credentials.IAM{Endpoint: strings.TrimRight(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")}
	default:
		return nil, ErrNone
	}
	return credentials.New(r), nil
}

// proxyForHTTPS bypasses the proxy for plain HTTP, which the services on the host itself use.
func proxyForHTTPS(r *http.Request) (*url.URL, error) {
	if r.URL.Scheme != "https" {
		return nil, nil
	}
	return http.ProxyFromEnvironment(r)
}

// renewing is a provider that keeps valid credentials while their renewal fails, so that a short
// outage of the issuing service is not an outage of the witness. Its caller serializes the calls.
type renewing struct {
	name     string
	provider credentials.Provider
	client   *http.Client
	last     credentials.Value
	failed   time.Time // when the latest renewal failed; zero if it succeeded
}

// IsExpired implements credentials.Provider.
func (r *renewing) IsExpired() bool {
	if r.failed.IsZero() {
		return r.provider.IsExpired()
	}
	return time.Since(r.failed) > renewalPause || !time.Now().Before(r.last.Expiration)
}

// Retrieve implements credentials.Provider.
func (r *renewing) Retrieve() (credentials.Value, error) {
	return r.RetrieveWithCredContext(new(credentials.CredContext))
}

// RetrieveWithCredContext implements credentials.Provider.
func (r *renewing) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	v, err := r.provider.RetrieveWithCredContext(&credentials.CredContext{Client: r.client, Context: c.Context})
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("the response has no keys")
	}
	if err == nil {
		r.last = v
		r.failed = time.Time{}
		return v, nil
	}
	r.failed = time.Now()
	if r.failed.Before(r.last.Expiration) {
		return r.last, nil
	}
	if _, isFile := r.provider.(*credentials.FileAWSCredentials); isFile { // a parser's error may quote a key
		err = errors.New("check ~/.aws/credentials and ~/.aws/config")
	}
	return credentials.Value{}, fmt.Errorf("no S3 credentials from %s: %w", r.name, err)
}
