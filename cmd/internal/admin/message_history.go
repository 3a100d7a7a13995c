package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

// findMessages answers a search. With ?progress=true the response is a line of JSON for each step.
// A caller cancels the search by closing its connection.
func (h *Handler) findMessages(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	s, streams, err := parseSearch(r.URL.RawQuery)
	if err != nil {
		done(w, err)
		return
	}
	begun := false
	send := func(line api.SearchProgress) {
		begun = true
		w.Header().Set("Content-Type", "application/x-ndjson")
		w.Header().Set("Cache-Control", "no-store")
		_ = json.NewEncoder(w).Encode(line) // an error means that the caller is gone
		_ = http.NewResponseController(w).Flush()
	}
	var progress func(string)
	if streams {
		progress = func(text string) { send(api.SearchProgress{Progress: text}) }
	}
	switch found, err := h.on(r).Messages.FindMessages(r.Context(), caller(r).Name, vhost, s, progress); {
	case err != nil && begun:
		send(api.SearchProgress{Error: oneLine(err)})
	case err != nil:
		made(w, true, err)
	case streams:
		send(api.SearchProgress{Result: &found})
	default:
		answer(w, http.StatusOK, found)
	}
}

// parseSearch reads the query of a search. It refuses unknown and empty parameters, because
// ignoring a condition would select other messages.
func parseSearch(query string) (s api.MessageSearch, progress bool, err error) {
	values, err := url.ParseQuery(query)
	if err != nil {
		return s, false, err
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch text, field := values.Get(name), s.Texts()[name]; {
		case len(values[name]) > 1 || text == "":
			err = errors.New("expected exactly one value")
		case field != nil:
			*field = text
		case name == "since":
			s.Since, err = pastMillis(text)
		case name == "until":
			s.Until, err = pastMillis(text)
		case name == "limit":
			if s.Limit, err = strconv.Atoi(text); err != nil || s.Limit < 1 {
				err = errors.New("expected a whole number above 0")
			}
		case name != "bodies" && name != "destinations" && name != "progress":
			err = errors.New("unknown parameter")
		case text != "true" && text != "false":
			err = errors.New("expected true or false")
		}
		if err != nil {
			return s, false, fmt.Errorf("%s: %w", name, err)
		}
	}
	s.Bodies = values.Get("bodies") == "true"
	s.Destinations = values.Get("destinations") == "true"
	return s, values.Get("progress") == "true", nil
}

func pastMillis(text string) (int64, error) {
	t, err := units.PastTime(text, time.Now().UTC())
	return t.UnixMilli(), err
}

func (h *Handler) republishMessages(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	var x api.Republish
	if !ok || !decodeStrictly(w, r, &x) {
		return
	}
	result, err := h.on(r).Messages.RepublishMessages(r.Context(), caller(r).Name, vhost, x)
	if err != nil {
		made(w, true, err)
		return
	}
	answer(w, http.StatusOK, result)
}
