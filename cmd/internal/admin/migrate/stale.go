package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
)

// This file completes an import: it records the agreed definitions, and removes those that RabbitMQ has deleted since.

// Stale is an object that an earlier import has copied, and that RabbitMQ no longer has.
type Stale struct {
	Vhost  string `json:"vhost"`
	Object string `json:"object"`
	// Kept is the reason why the object was not removed, or "".
	Kept string `json:"kept,omitempty"`
}

// agreement is the state of Agree.
type agreement struct {
	admin       Admin
	cluster     string // RabbitMQ's name
	there, here api.Definitions
	stored      map[string]api.Agreed // by vhost
	inUse       map[string]bool       // the vhosts whose objects may serve production here
	needed      map[string]bool       // the users that must stay
}

// Agree follows an import. imported has the definitions from Importable. With dry, it only reports.
func Agree(here Admin, there Get, imported []byte, dry bool) (list []Stale, err error) {
	a := &agreement{admin: here, stored: map[string]api.Agreed{}, inUse: map[string]bool{}, needed: map[string]bool{}}
	var about overview
	if err := json.Unmarshal(imported, &a.there); err != nil {
		return nil, err
	}
	if err := into(there, "/api/overview", &about); err != nil {
		return nil, err
	}
	if err := a.read(); err != nil {
		return nil, err
	}
	a.cluster = about.Cluster
	records := map[string]*agreed.Record{}
	for vhost, x := range a.stored {
		if records[vhost], err = agreed.Decode(x.Parts, a.cluster, vhost); err != nil {
			return nil, fmt.Errorf("vhost '%s': %w", vhost, err)
		}
		atRabbitMQ, _ := migration.Objects(&a.there, &a.here, vhost)
		records[vhost].Adopt(atRabbitMQ)
		a.inUse[vhost] = a.inUse[vhost] || x.Migrating || records[vhost].InProduction()
	}
	for _, p := range a.here.Permissions {
		a.needed[p.User] = a.needed[p.User] || a.inUse[p.Vhost]
	}
	for _, v := range a.here.Vhosts {
		found, err := a.agreeOn(v.Name, records[v.Name], dry)
		if list = append(list, found...); err != nil {
			return list, fmt.Errorf("vhost '%s': %w", v.Name, err)
		}
	}
	return list, nil
}

func (a *agreement) get(path string) ([]byte, error) { return a.admin(http.MethodGet, path, nil) }

func agreedPath(vhost string) string { return "/api/migrations/" + url.PathEscape(vhost) + "/agreed" }

// read reads this cluster.
func (a *agreement) read() error {
	var me api.Whoami
	var connections []connection
	err := into(a.get, "/api/definitions", &a.here)
	if err == nil {
		err = into(a.get, "/api/whoami", &me)
	}
	if err == nil {
		err = into(a.get, "/api/connections", &connections)
	}
	if err != nil {
		return err
	}
	a.needed[me.Name] = true
	for _, c := range connections {
		a.inUse[c.Vhost] = true
	}
	for _, v := range a.here.Vhosts {
		var x api.Agreed
		if err := into(a.get, agreedPath(v.Name), &x); err != nil {
			return err
		}
		a.stored[v.Name] = x
	}
	return nil
}

func (a *agreement) agreeOn(vhost string, record *agreed.Record, dry bool) (list []Stale, err error) {
	exists := slices.ContainsFunc(a.there.Vhosts, func(v api.DefinedVhost) bool { return v.Name == vhost })
	if !exists && len(record.Entries) == 0 { // its record, if any, is of another RabbitMQ
		return nil, nil
	}
	there, here := migration.Objects(&a.there, &a.here, vhost)
	for _, o := range record.Import(there, here) {
		x := Stale{Vhost: vhost, Object: o.String()}
		switch {
		case a.inUse[vhost]:
			x.Kept = "applications may use this vhost here"
		case !exists: // it may have moved here without a migration, and its applications may connect only now and then
			x.Kept = "RabbitMQ no longer has the vhost"
		case (o.Kind == agreed.User || o.Kind == agreed.Permission) && a.needed[o.Name]:
			x.Kept = "this command, or a vhost that is in use here, has that user"
		case dry:
		default:
			if err := a.remove(vhost, o); err != nil {
				x.Kept = err.Error()
			} else {
				delete(record.Entries, o.Key())
			}
		}
		list = append(list, x)
	}
	if stored := a.stored[vhost]; !dry && !stored.Migrating {
		_, err = a.admin(http.MethodPut, agreedPath(vhost), api.Agreed{Parts: record.Encode(len(stored.Parts))})
	}
	return list, err
}

// remove deletes an object in this cluster, which refuses that for a queue with messages or consumers.
func (a *agreement) remove(vhost string, o agreed.Object) (err error) {
	v, name := url.PathEscape(vhost), url.PathEscape(o.Name)
	paths := map[agreed.Kind][]string{
		agreed.Queue:           {"queues/" + v + "/" + name + "?if-empty=true&if-unused=true"},
		agreed.Exchange:        {"exchanges/" + v + "/" + name + "?if-unused=true"},
		agreed.Policy:          {"policies/" + v + "/" + name},
		agreed.OperatorPolicy:  {"operator-policies/" + v + "/" + name},
		agreed.Limits:          {"vhost-limits/" + v + "/max-connections", "vhost-limits/" + v + "/max-queues"},
		agreed.TopicPermission: {"topic-permissions/" + v + "/" + name + "/" + url.PathEscape(o.Exchange)},
		agreed.Permission:      {"permissions/" + v + "/" + name},
		agreed.User:            {"users/" + name},
	}[o.Kind]
	if o.Kind == agreed.Binding {
		paths, err = a.bindingPaths(vhost, o)
	}
	for _, path := range paths {
		if _, err := a.admin(http.MethodDelete, "/api/"+path, nil); err != nil && !errors.As(err, new(api.NotFound)) {
			return err
		}
	}
	return err
}

func (a *agreement) bindingPaths(vhost string, o agreed.Object) (paths []string, err error) {
	path := fmt.Sprintf("bindings/%s/e/%s/%.1s/%s",
		url.PathEscape(vhost), url.PathEscape(o.Exchange), o.DestinationKind, url.PathEscape(o.Name))
	var rows []struct {
		Key        string `json:"routing_key"`
		Arguments  object
		Properties string `json:"properties_key"`
	}
	err = into(a.get, "/api/"+path, &rows)
	for _, row := range rows {
		if row.Key == o.RoutingKey && migration.Arguments(row.Arguments) == o.Arguments {
			paths = append(paths, path+"/"+url.PathEscape(row.Properties))
		}
	}
	return paths, err
}
