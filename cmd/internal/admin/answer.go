package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
)

// answerBytes is the buffer size for a streamed response.
const answerBytes = 64 << 10

// answer writes a JSON body. No newline follows it, because some tools compare the bytes. An error
// while writing means that the caller is gone.
func answer(w http.ResponseWriter, status int, body any) {
	beginJSON(w)
	w.WriteHeader(status)
	text, _ := json.Marshal(body) // the API's types always encode
	_, _ = w.Write(text)
}

// beginJSON sets the headers of a JSON body. They are sent with its first bytes.
func beginJSON(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-cache")
}

func fail(w http.ResponseWriter, status int, name, reason string) {
	answer(w, status, api.Error{Error: name, Reason: reason})
}

// notFound writes RabbitMQ's 404 response word for word, because its tools compare the text.
func notFound(w http.ResponseWriter, _ *http.Request) {
	fail(w, http.StatusNotFound, "Object Not Found", "Not Found")
}

// done writes the response to an operation: 204, or the status that corresponds to err.
func done(w http.ResponseWriter, err error) {
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.As(err, new(api.Unavailable)):
		unavailable(w, err)
	case errors.As(err, new(api.Conflict)):
		fail(w, http.StatusConflict, "conflict", oneLine(err))
	case errors.As(err, new(api.Precondition)):
		fail(w, http.StatusPreconditionFailed, "precondition_failed", oneLine(err))
	default:
		fail(w, http.StatusBadRequest, "bad_request", oneLine(err))
	}
}

// unavailable writes a 503 response that invites a retry after a second.
func unavailable(w http.ResponseWriter, err error) {
	w.Header().Set("Retry-After", "1")
	fail(w, http.StatusServiceUnavailable, "unavailable", oneLine(err))
}

// erlangTerms explains the terms in which the broker, like RabbitMQ, tells AMQP clients what is wrong with a value.
var erlangTerms = map[string]string{
	"value_negative": "must not be negative", "value_zero": "must not be 0", "value_too_large": "is too large",
	"max_value_exceeded": "is too large", "no_integer": "must be a whole number", "leftover_string": "must be a whole number",
	"unacceptable_type": "has the wrong type", "invalid_max_age": "must be a number with one of the units Y, M, D, h, m and s",
	"routing_key_but_no_dlx_defined": "needs x-dead-letter-exchange",
}

var erlangTerm = regexp.MustCompile(`(?m): \{?(` + strings.Join(slices.Sorted(maps.Keys(erlangTerms)), "|") + `)(,.*?\}|$)`)

// oneLine returns an error in plain words and on one line, as a subcommand prints it.
func oneLine(err error) string {
	text := erlangTerm.ReplaceAllStringFunc(err.Error(), func(term string) string {
		return ": the value " + erlangTerms[erlangTerm.FindStringSubmatch(term)[1]]
	})
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == '\n' }), "; ")
}

// decode reads a JSON body into v. On failure it writes the error response and returns false. Like
// RabbitMQ it ignores unknown fields, which RabbitMQ's tools send.
func decode(w http.ResponseWriter, r *http.Request, v any) bool {
	var text json.RawMessage
	if !decodeWith(w, json.NewDecoder(r.Body), &text) {
		return false
	}
	if text == nil {
		return true
	}
	err := jsontext.Unmarshal(text, v)
	if err != nil {
		unreadable(w, err)
	}
	return err == nil
}

// decodeStrictly reads a JSON body into v, and rejects unknown fields. It is for requests that only
// Understudy has, where such a field is a mistake.
func decodeStrictly(w http.ResponseWriter, r *http.Request, v any) bool {
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	return decodeWith(w, d, v)
}

func decodeWith(w http.ResponseWriter, d *json.Decoder, v any) bool {
	err := d.Decode(v)
	if err == io.EOF { // an empty body counts as {}, as in RabbitMQ
		return true
	}
	if err == nil && d.Decode(new(json.RawMessage)) != io.EOF {
		err = errors.New("more than one JSON value")
	}
	if err == nil {
		return true
	}
	unreadable(w, err)
	return false
}

// unreadable writes the error response for a body that is too long or malformed.
func unreadable(w http.ResponseWriter, err error) {
	if big, ok := errors.AsType[*http.MaxBytesError](err); ok {
		fail(w, http.StatusRequestEntityTooLarge, "bad_request", fmt.Sprintf("the request body exceeds the limit of %d bytes", big.Limit))
		return
	}
	fail(w, http.StatusBadRequest, "bad_request", "body: "+jsontext.Explain(err).Error())
}

// heldAnswer is a ResponseWriter that calls check before it sends a status. If check fails, its
// error replaces the response.
type heldAnswer struct {
	http.ResponseWriter
	check    func(status int) error
	status   int // the status that was sent, or 0
	replaced bool
}

func (a *heldAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

func (a *heldAnswer) WriteHeader(status int) {
	if a.status != 0 {
		return
	}
	if err := a.check(status); err != nil {
		a.status = http.StatusServiceUnavailable
		a.replaced = true
		a.Header().Del("Content-Length")
		a.Header().Del("Location")
		unavailable(a.ResponseWriter, err)
		return
	}
	a.status = status
	a.ResponseWriter.WriteHeader(status)
}

func (a *heldAnswer) Write(b []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	if a.replaced {
		return len(b), nil
	}
	return a.ResponseWriter.Write(b)
}
