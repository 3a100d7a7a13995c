package tracing

import (
	"errors"
	"net/url"
	"reflect"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

// retryable reports whether OTLP allows a failed request to be repeated, and the pause that the
// collector asked for.
func retryable(err error) (after time.Duration, again bool) {
	if throttle, ok := errorField(err, "throttle"); ok { // HTTP 429 and 502 to 504
		return time.Duration(throttle), true
	}
	if errors.As(err, new(*url.Error)) { // no HTTP response
		return 0, true
	}
	s, _ := status.FromError(err)
	asked := false
	for _, detail := range s.Details() {
		if info, ok := detail.(interface{ GetRetryDelay() *durationpb.Duration }); ok {
			after = info.GetRetryDelay().AsDuration()
			asked = true
		}
	}
	switch s.Code() {
	case codes.Canceled, codes.DeadlineExceeded, codes.Aborted, codes.OutOfRange, codes.Unavailable, codes.DataLoss:
		return after, true
	case codes.ResourceExhausted:
		return after, asked
	}
	return 0, false
}

// rejected returns how many spans the collector rejected if err is a partial success.
func rejected(err error) (spans int64, partial bool) { return errorField(err, "RejectedItems") }

// errorField finds an integer field in a tree of errors. OpenTelemetry's clients keep Retry-After
// and partial successes in error types that they do not export; DESIGN.md has the alternatives.
func errorField(err error, name string) (int64, bool) {
	if v := reflect.ValueOf(err); v.Kind() == reflect.Struct {
		if f := v.FieldByName(name); f.CanInt() {
			return f.Int(), true
		}
	}
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		return errorField(e.Unwrap(), name)
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			if n, ok := errorField(inner, name); ok {
				return n, true
			}
		}
	}
	return 0, false
}
