package certs

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"

	"github.com/understudy-mq/understudy/internal/platform"
)

// Web returns an HTTP client for the nodes' admin ports. A server's certificate must match its host
// name and come from the CA in the file ca, or from a system CA if ca is "". The client ignores the
// proxy variables of the environment, because its requests carry passwords.
func Web(ca string) (*http.Client, error) { return WebOn(platform.System{}, ca) }

// WebOn returns an HTTP client for the nodes' admin ports, like Web, that connects through the
// given network.
func WebOn(network platform.Network, ca string) (*http.Client, error) {
	files, err := read(Files{CA: ca})
	if err != nil {
		return nil, err
	}
	secure := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: files.pool}
	return &http.Client{Transport: &http.Transport{DialContext: network.DialContext, TLSClientConfig: secure}}, nil
}

// Advise adds a hint about --admin-ca to a certificate verification error.
func Advise(err error) error {
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return fmt.Errorf("%w (pass its CA certificate with --admin-ca)", err)
	}
	return err
}

// WantsTLS reports whether the response to a plain HTTP request shows that the port requires HTTPS.
func WantsTLS(answer *http.Response, body []byte) bool {
	return answer.StatusCode == http.StatusBadRequest && bytes.Contains(body, []byte("HTTP request to an HTTPS server"))
}
