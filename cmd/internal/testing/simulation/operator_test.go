package simulation

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
)

const requestTimeout = 30 * time.Second

// Operator uses the nodes' HTTP API from the machine "operator", as the first user.
type Operator struct{ web *http.Client }

func newOperator(w *World) *Operator {
	transport := &http.Transport{DialContext: w.Network.Host("operator").DialContext, DisableKeepAlives: true}
	w.Cleanup(transport.CloseIdleConnections) // this also ends the dials of requests that have timed out
	return &Operator{&http.Client{Transport: transport, Timeout: requestTimeout}}
}

// statusError is a response whose status is not a success.
type statusError struct{ error }

// Call sends a request to a node, and decodes the response. Both values are JSON, and may be nil.
// A *[]byte gets the response as it is. Any status but a success is an error.
func (o *Operator) Call(n *Node, method, path string, request, response any) error {
	var body bytes.Buffer
	if request != nil {
		if err := json.NewEncoder(&body).Encode(request); err != nil {
			return err
		}
	}
	r, err := http.NewRequest(method, n.AdminURL()+path, &body)
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth(user, password)
	answer, text, err := adminclient.Send(o.web, r)
	switch {
	case err != nil:
		return err
	case answer.StatusCode/100 != 2:
		return statusError{fmt.Errorf("%s %s: %s: %s", method, r.URL, answer.Status, bytes.TrimSpace(text))}
	case response == nil:
		return nil
	}
	if raw, ok := response.(*[]byte); ok {
		*raw = text
		return nil
	}
	return json.Unmarshal(text, response)
}

// Get is Call for a GET request.
// It fails at once for a paused node, so that polling other nodes is not delayed.
func (o *Operator) Get(n *Node, path string, response any) error {
	if n.paused.Load() != nil {
		return errors.New(n.Name + " is paused")
	}
	return o.Call(n, http.MethodGet, path, nil, response)
}

// Ready returns nil if all the nodes are ready.
func (o *Operator) Ready(nodes ...*Node) error {
	for _, n := range nodes {
		if err := o.Get(n, "/health/ready?slow=200", nil); err != nil {
			return err
		}
	}
	return nil
}

// Leader returns the running node that reports itself as the leader of the default vhost's group.
func (o *Operator) Leader(s *Site) (*Node, error) {
	reasons := []error{fmt.Errorf("site %s has no leader", s.Name)}
	for _, n := range s.Running() {
		var vhost api.Vhost
		var groups []api.Group
		if err := errors.Join(o.Get(n, "/api/vhosts/%2F", &vhost), o.Get(n, "/api/groups", &groups)); err != nil {
			reasons = append(reasons, err)
			continue
		}
		for _, g := range groups {
			if g.Group == vhost.Group && g.Role == "leader" {
				return n, nil
			}
		}
	}
	return nil, errors.Join(reasons...)
}
