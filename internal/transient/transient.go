package transient

import (
	"errors"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"syscall"
)

var (
	closedErrors = []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE}
	// closedTexts identify the errors that net/http does not export.
	closedTexts = []string{"http: server closed idle connection", "http2: server sent GOAWAY", "http2: client connection lost"}
)

// Closed reports whether err means that the connection ended before the response was complete.
func Closed(err error) bool {
	if err == nil {
		return false
	}
	return slices.ContainsFunc(closedErrors, func(closed error) bool { return errors.Is(err, closed) }) ||
		slices.ContainsFunc(closedTexts, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// Is reports whether err is a closed connection, a timeout or another failure of the network.
func Is(err error) bool {
	if wrapped, ok := errors.AsType[*url.Error](err); ok { // it is a net.Error whatever its cause
		err = wrapped.Err
	}
	return Closed(err) || errors.As(err, new(net.Error))
}
