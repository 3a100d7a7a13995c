package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file moves a shovel or a federation upstream from one broker to the other.

const (
	// A bridge must be seen to run for runningPolls in a row, one a second. That gives federation the time
	// to start all links, and to bind their queues.
	runningPolls = 6
	startPolls   = 30
)

// Admin sends a request to a broker's management API, and returns the body of the response.
type Admin func(method, path string, body any) ([]byte, error)

func (a Admin) get(path string) ([]byte, error) { return a(http.MethodGet, path, nil) }

// Bridge says which brokers have a shovel or a federation upstream.
type Bridge struct {
	Vhost      string `json:"vhost"`
	Component  string `json:"component"`
	Name       string `json:"name"`
	AtRabbitMQ bool   `json:"at_rabbitmq"`
	Here       bool   `json:"here"`
}

func (a Admin) bridges() (list []api.Parameter, err error) {
	var d struct{ Parameters []api.Parameter }
	err = into(a.get, "/api/definitions", &d) // other routes may hide the passwords
	return slices.DeleteFunc(d.Parameters, func(p api.Parameter) bool { return !isBridge(p.Component) }), err
}

func sameBridge(p api.Parameter) func(api.Parameter) bool {
	return func(x api.Parameter) bool {
		return x.Vhost == p.Vhost && x.Component == p.Component && x.Name == p.Name
	}
}

// Bridges lists the shovels and federation upstreams of both brokers.
func Bridges(here, there Admin) ([]Bridge, error) {
	ours, err := here.bridges()
	if err != nil {
		return nil, err
	}
	theirs, err := there.bridges()
	list := []Bridge{}
	for _, p := range slices.Concat(theirs, ours) {
		same := sameBridge(p)
		list = append(list, Bridge{p.Vhost, p.Component, p.Name, slices.ContainsFunc(theirs, same), slices.ContainsFunc(ours, same)})
	}
	slices.SortFunc(list, func(a, b Bridge) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Component, b.Component))
	})
	return slices.Compact(list), err
}

// MoveBridge moves the shovel and the federation upstream that have a name. It deletes the original only
// after the copy has run, so that no message of an exchange is missed. After an error it can be repeated.
// It returns the step that is left for the operator, or "".
func MoveBridge(ctx context.Context, from, to Admin, vhost, name string) (next string, err error) {
	var old, other overview
	if err := into(from.get, "/api/overview", &old); err != nil {
		return "", err
	}
	if err := into(to.get, "/api/overview", &other); err != nil {
		return "", err
	}
	if old.Cluster == other.Cluster { // it is one broker, or their federation links would share a queue
		return "", fmt.Errorf("both brokers have the cluster name '%s': check the URLs, or rename the new one with rabbitmqctl set_cluster_name",
			old.Cluster)
	}
	list, err := from.bridges()
	if err != nil {
		return "", err
	}
	list = slices.DeleteFunc(list, func(p api.Parameter) bool { return p.Vhost != vhost || p.Name != name })
	if len(list) == 0 {
		return "", fmt.Errorf("the old broker has no shovel or federation upstream %s: list them without --move", called(name, vhost))
	}
	for _, p := range list {
		if err := moveParameter(ctx, from, to, p); err != nil {
			return "", fmt.Errorf("%s %s stays at its old broker: %w", p.Component, called(name, vhost), err)
		}
		if p.Component == bridge.ComponentUpstream {
			next = fmt.Sprintf("At the upstream broker, delete the old links' queues 'federation: EXCHANGE -> %s...' if they are left "+
				"without a consumer: they keep filling with copies.", old.Cluster)
		}
	}
	return next, nil
}

func moveParameter(ctx context.Context, from, to Admin, p api.Parameter) error {
	existing, err := to.bridges()
	if err != nil {
		return err
	}
	if _, err := to.links(p); err != nil {
		return fmt.Errorf("its state could not be checked: enable rabbitmq_shovel_management or rabbitmq_federation_management: %w", err)
	}
	old, _ := from.links(p) // without the listing, one link is enough
	path := "/api/parameters/" + p.Component + "/" + url.PathEscape(p.Vhost) + "/" + url.PathEscape(p.Name)
	if at := slices.IndexFunc(existing, sameBridge(p)); at < 0 {
		if _, err := to(http.MethodPut, path, api.NewParameter{Value: p.Value}); err != nil {
			return err
		}
	} else if !equalJSON(existing[at].Value, p.Value) {
		return errors.New("the new broker has another definition under that name: delete one of the two")
	}
	if err := to.awaitRunning(ctx, p, max(len(old), 1)); err != nil {
		// The copy stays, because its queue may hold the only copy of some messages.
		return fmt.Errorf("its copy does not run (%w): fix the cause and run the command again, or delete the copy", err)
	}
	if readsExchange(p) {
		return errors.New("its copy runs, but the original reads an exchange through a queue that ends with it: " +
			"delete the original yourself once that queue is empty, because both forward each new message")
	}
	_, err = from(http.MethodDelete, path, nil)
	return err
}

// readsExchange reports whether a shovel has a private queue. Its source may be a third broker, whose queues are unknown.
func readsExchange(p api.Parameter) bool {
	var value map[string]any
	return json.Unmarshal(p.Value, &value) == nil && value["src-exchange"] != nil
}

func equalJSON(a, b json.RawMessage) bool {
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}

// link is the status of a shovel or of a federation link, which name their fields differently.
type link struct {
	Name, Upstream string
	State, Status  string
	Reason, Error  string
}

func (a Admin) links(p api.Parameter) (list []link, err error) {
	path := "/api/federation-links/"
	if p.Component == bridge.ComponentShovel {
		path = "/api/shovels/"
	}
	err = into(a.get, path+url.PathEscape(p.Vhost), &list)
	return slices.DeleteFunc(list, func(l link) bool { return cmp.Or(l.Upstream, l.Name) != p.Name }), err
}

func (a Admin) awaitRunning(ctx context.Context, p api.Parameter, links int) error {
	for poll, running := 0, 0; running < runningPolls; poll++ {
		if !task.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
		switch err := a.checkRunning(p, links); {
		case err == nil:
			running++
		case poll >= startPolls:
			return err
		default:
			running = 0
		}
	}
	return nil
}

func (a Admin) checkRunning(p api.Parameter, links int) error {
	list, err := a.links(p)
	if err != nil {
		return err
	}
	for _, l := range list {
		if state := cmp.Or(l.State, l.Status); state != bridge.Running && state != "flow" {
			return errors.New(cmp.Or(l.Reason, l.Error, state))
		}
	}
	if len(list) < links {
		return fmt.Errorf("%d of %s started, so a policy, an exchange or a queue may be missing", len(list), plural(uint64(links), "link"))
	}
	return nil
}
