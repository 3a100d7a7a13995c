package s3auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
)

const (
	requestTimeout = 10 * time.Second   // for each request to a service that issues credentials
	renewalTimeout = 3 * requestTimeout // the instance metadata service needs three requests
	renewalPause   = 30 * time.Second   // the longest time between failed renewals of credentials that are still valid
	expiryMargin   = time.Second        // the time for a signed request to reach the store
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

// renewing is a provider that renews credentials in the background, from the middle of their life
// on. A slow or failing issuer then delays no request, and is not an outage of the witness.
type renewing struct {
	name     string
	provider credentials.Provider // only the running renewal uses it
	client   *http.Client

	mu      sync.Mutex
	last    credentials.Value
	due     time.Time     // when to renew last
	err     error         // of the latest renewal
	running chan struct{} // closed when the running renewal ends; nil without one
}

// IsExpired implements credentials.Provider. It makes the library ask for each request.
func (r *renewing) IsExpired() bool { return true }

// Retrieve implements credentials.Provider.
func (r *renewing) Retrieve() (credentials.Value, error) {
	return r.RetrieveWithCredContext(new(credentials.CredContext))
}

// RetrieveWithCredContext implements credentials.Provider. It waits for a renewal only if the
// credentials are about to expire, or name no expiry, like those of a file that may have changed.
func (r *renewing) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	ctx := c.Context
	if ctx == nil {
		ctx = context.Background()
	}
	if renewed := r.renewIfDue(); renewed != nil {
		select {
		case <-renewed:
		case <-ctx.Done():
			return credentials.Value{}, fmt.Errorf("no S3 credentials from %s yet: %w", r.name, ctx.Err())
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil && !time.Now().Before(r.last.Expiration) {
		return credentials.Value{}, fmt.Errorf("no S3 credentials from %s: %w", r.name, r.err)
	}
	return r.last, nil
}

// renewIfDue starts a renewal if one is due. It returns that renewal's channel if the caller must wait for it.
func (r *renewing) renewIfDue() (renewed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	usable := time.Until(r.last.Expiration) > expiryMargin
	if r.running == nil && (!usable || !time.Now().Before(r.due)) {
		r.running = make(chan struct{})
		go r.renew()
	}
	if usable {
		return nil
	}
	return r.running
}

func (r *renewing) renew() {
	var v credentials.Value
	err := panics.Try(nil, panics.Task, func() (err error) {
		v, err = r.request()
		return err
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
	pause := min(renewalPause, time.Until(r.last.Expiration)/2)
	if err == nil {
		r.last = v
		pause = time.Until(v.Expiration) / 2
	}
	r.due = time.Now().Add(pause)
	close(r.running)
	r.running = nil
}

func (r *renewing) request() (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), renewalTimeout)
	defer cancel()
	v, err := r.provider.RetrieveWithCredContext(&credentials.CredContext{Client: r.client, Context: ctx})
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("the response has no keys")
	}
	if _, isFile := r.provider.(*credentials.FileAWSCredentials); isFile && err != nil { // a parser's error may quote a key
		err = errors.New("check ~/.aws/credentials and ~/.aws/config")
	}
	return v, err
}
