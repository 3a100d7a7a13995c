package simulation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
)

// submit sends a request to the node. The body is a JSON text, or empty.
func (n *Node) submit(method, path, body string) error {
	if body == "" {
		return n.world.Operator.Call(n, method, path, nil, nil)
	}
	return n.world.Operator.Call(n, method, path, json.RawMessage(body), nil)
}

// mustSubmit sends an HTTP request to the node, which must succeed at the first attempt.
func (n *Node) mustSubmit(method, path, body string) {
	n.world.t.Helper()
	n.world.Eventf("%s gets %s %s %s", n.Name, method, path, body)
	n.world.Must("send a request", n.submit(method, path, body))
}

// awaitSubmit repeats a request until it succeeds.
func (n *Node) awaitSubmit(method, path, body string) {
	n.world.t.Helper()
	n.world.Await(fmt.Sprintf("%s accepts %s %s %s", n.Name, method, path, body), func() error { return n.submit(method, path, body) })
}

// mustRefuse fails the run unless the node refuses a request with a reason.
func (n *Node) mustRefuse(method, path, body, reason string) {
	n.world.t.Helper()
	if err := n.submit(method, path, body); err == nil || !strings.Contains(err.Error(), reason) {
		n.world.Errorf("%s %s at %s returns %v, want a refusal with %q", method, path, n.Name, err, reason)
	}
}

// mustGet returns the response to a GET request that must succeed.
func mustGet[T any](n *Node, path string) (response T) {
	n.world.t.Helper()
	n.world.Must("read "+path, n.world.Operator.Get(n, path, &response))
	return response
}

// getText returns the status and the body of the response to a GET request.
func (n *Node) getText(path string) (status int, body string, err error) {
	r, err := http.NewRequest(http.MethodGet, n.AdminURL()+path, nil)
	if err != nil {
		return 0, "", err
	}
	r.SetBasicAuth(user, password)
	response, text, err := adminclient.Send(n.world.Operator.web, r)
	if err != nil {
		return 0, "", err
	}
	return response.StatusCode, string(text), nil
}

// shows returns nil if a route responds with all the texts, and with 200 if ok is set or else 503.
func (n *Node) shows(path string, ok bool, texts ...string) error {
	want := http.StatusServiceUnavailable
	if ok {
		want = http.StatusOK
	}
	status, body, err := n.getText(path)
	if status != want || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(body, text) }) {
		return fmt.Errorf("%s at %s: want %d with %q, got %d with %.800s (error: %v)", path, n.Name, want, texts, status, body, err)
	}
	return nil
}

// awaitText waits until a route responds with a text.
func (n *Node) awaitText(path, text string) {
	n.world.t.Helper()
	n.world.Await(fmt.Sprintf("%s at %s shows %s", path, n.Name, text), func() error { return n.shows(path, true, text) })
}

// samples returns the node's metrics by series. A name without labels has the sum of its series.
func (n *Node) samples() map[string]float64 {
	_, body, err := n.getText("/metrics")
	n.world.Must("read the metrics", err)
	values := map[string]float64{}
	for line := range strings.Lines(body) {
		at := strings.LastIndexByte(line, ' ')
		if at < 0 || line[0] == '#' {
			continue
		}
		value, err := strconv.ParseFloat(strings.TrimSpace(line[at:]), 64)
		n.world.Must("parse a metric", err)
		values[line[:at]] = value
		if name, _, labelled := strings.Cut(line[:at], "{"); labelled {
			values[name] += value
		}
	}
	return values
}

// timesLogged returns the number of the node's log lines that contain a text.
func (n *Node) timesLogged(text string) (count int) {
	j := n.world.journal
	j.mu.Lock()
	lines, omitted := slices.Clone(j.lines), j.omitted
	j.mu.Unlock()
	if omitted > 0 {
		n.world.Errorf("cannot search the logs, because %d lines were dropped", omitted)
	}
	for _, line := range lines {
		if strings.Contains(line, text) && strings.Fields(line)[1] == n.Name {
			count++
		}
	}
	return count
}

// wantWithin fails the run if something has taken longer than its bound.
func (w *World) wantWithin(what string, took, bound time.Duration) {
	w.t.Helper()
	w.t.Logf("%s took %v of at most %v", what, took, bound)
	if took > bound {
		w.Errorf("%s took longer than %v", what, bound)
	}
}
