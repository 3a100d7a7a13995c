package transient

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"syscall"
	"testing"
)

func TestOnlyFailuresOfTheNetworkAreTransient(t *testing.T) {
	for cause, want := range map[error]bool{
		io.EOF:                   true,
		io.ErrUnexpectedEOF:      true,
		syscall.ECONNREFUSED:     true,
		context.DeadlineExceeded: true,
		errors.New("http: server closed idle connection"): true,
		context.Canceled:             false,
		http.ErrSchemeMismatch:       false,
		x509.UnknownAuthorityError{}: false,
	} {
		for _, err := range []error{cause, fmt.Errorf("no response: %w", &url.Error{Err: cause})} {
			if Is(err) != want {
				t.Errorf("%v: want transient %v", err, want)
			}
		}
	}
}
