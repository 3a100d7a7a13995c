package adminclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// searchTimeout is longer than a node's own limit for a search.
const searchTimeout = 15 * time.Minute

func historyPath(vhost string) string { return "/api/message-history/" + url.PathEscape(vhost) }

func searchQuery(s api.MessageSearch) string {
	query := url.Values{"progress": {"true"}, "bodies": {strconv.FormatBool(s.Bodies)}, "limit": {strconv.Itoa(s.Limit)}}
	if s.Destinations {
		query.Set("destinations", "true")
	}
	for name, text := range s.Texts() {
		if *text != "" {
			query.Set(name, *text)
		}
	}
	for name, millis := range map[string]int64{"since": s.Since, "until": s.Until} {
		if millis != 0 {
			query.Set(name, console.Time(millis))
		}
	}
	return query.Encode()
}

// FindMessages searches a vhost's message history, and reports the node's progress. The end of ctx
// cancels the search.
func (c *Client) FindMessages(ctx context.Context, vhost string, s api.MessageSearch, progress func(string)) (*api.MessageHistory, error) {
	if _, err := c.Ask(ctx, http.MethodGet, "/api/whoami", nil); err != nil { // explains a wrong address, certificate or password
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	r, err := c.request(ctx, http.MethodGet, historyPath(vhost)+"?"+searchQuery(s), nil)
	if err != nil {
		return nil, err
	}
	answer, err := c.web.Do(r)
	if err != nil {
		return nil, fmt.Errorf("no response from %s: %w (is the node still running?)", c.URL, errors.Unwrap(err))
	}
	defer answer.Body.Close()
	body := io.LimitReader(answer.Body, 1<<30)
	if answer.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(body, 1<<20)) // the status is enough for an error
		return nil, c.refused(historyPath(vhost), answer, text)
	}
	lines := json.NewDecoder(body)
	lines.UseNumber()
	for {
		var line api.SearchProgress
		switch err := lines.Decode(&line); {
		case err != nil:
			return nil, fmt.Errorf("the response from %s has broken off: %w", c.URL, err)
		case line.Error != "":
			return nil, errors.New(line.Error)
		case line.Result != nil:
			return line.Result, nil
		}
		progress(line.Progress)
	}
}

// Republish publishes found messages again, in as many requests as they need, and adds the outcome
// to sum. activity describes the progress.
func (c *Client) Republish(vhost string, x api.Republish, sum *api.Republished, activity func() string) error {
	c.Timeout = searchTimeout
	for len(x.Refs) > 0 {
		c.Activity = activity()
		var done api.Republished
		text, err := c.Do(http.MethodPost, historyPath(vhost)+"/republish", firstRequest(x))
		if err == nil {
			err = c.Decode(text, &done)
		}
		if err == nil && (done.Error != "" || done.Count < 1 || done.Count > len(x.Refs)) {
			err = errors.New(cmp.Or(done.Error, "unexpected response from "+c.URL))
		}
		sum.Count += done.Count
		sum.Missing += done.Missing
		sum.Repeated += done.Repeated
		if err != nil {
			return err
		}
		x.Refs = x.Refs[done.Count:]
		x.Destinations = x.Destinations[min(done.Count, len(x.Destinations)):]
		x.Former = x.Former[min(done.Count, len(x.Former)):]
		if x.Records != nil {
			x.Records = x.Records[done.Count:]
		}
	}
	return nil
}

// refsPerRequest keeps a request short enough for the progress to move.
const refsPerRequest = 2000

// firstRequest returns the first messages of x that fill one request.
func firstRequest(x api.Republish) api.Republish {
	x.Refs = x.Refs[:min(len(x.Refs), refsPerRequest)]
	x.Records = x.Records[:min(len(x.Records), refsPerRequest)]
	room := 8 << 20
	for i, record := range x.Records {
		room -= len(record)
		if i < len(x.Former) && x.Former[i].Shown != nil {
			room -= len(x.Former[i].Shown.Properties)
		}
		if room < 0 && i > 0 {
			x.Refs = x.Refs[:i]
			x.Records = x.Records[:i]
			break
		}
	}
	x.Destinations = x.Destinations[:min(len(x.Destinations), len(x.Refs))]
	x.Former = x.Former[:min(len(x.Former), len(x.Records))]
	return x
}
