package certs

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"

	"github.com/understudy-mq/understudy/internal/platform"
)

// Web is for asking the admin ports of nodes, whose certificates have to name the host that is
// asked, and to come from the authority of a file; from one that the system trusts where ca is "".
// It goes past any proxy that the environment names: what it asks carries passwords.
func Web(ca string) (*http.Client, error) { return WebOn(platform.System{}, ca) }

// WebOn is Web on a given network.
func WebOn(network platform.Network, ca string) (*http.Client, error) {
	files, err := read(Files{CA: ca})
	if err != nil {
		return nil, err
	}
	secure := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: files.pool}
	return &http.Client{Transport: &http.Transport{DialContext: network.DialContext, TLSClientConfig: secure}}, nil
}

// Advise adds to the error of a call by HTTPS what may help.
func Advise(err error) error {
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return fmt.Errorf("%w (pass its CA certificate with --admin-ca)", err)
	}
	return err
}

// WantsTLS says whether a port that was asked in the clear speaks HTTPS alone, by its answer.
func WantsTLS(answer *http.Response, body []byte) bool {
	return answer.StatusCode == http.StatusBadRequest && bytes.Contains(body, []byte("HTTP request to an HTTPS server"))
}
