package bench

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

// ofAll begins the name of a step whose one operation covers all objects, and may thus grow with them.
const ofAll = "all: "

var adminFeatures = []feature{{"objects", timeObjects}, {"tenants", timeTenants}}

func allRights(user, vhost string) object {
	return object{"user": user, "vhost": vhost, "configure": ".*", "write": ".*", "read": ".*"}
}

func definedQueue(name string) object {
	return object{"name": name, "durable": true, "auto_delete": false, "arguments": object{}}
}

func (x *trial) get(name, path string, times int) {
	x.repeat(name, amount(times), func(int) { x.call(http.MethodGet, path, nil) })
}

// idle times the periodic tasks, several of which visit every vhost.
func (x *trial) idle(name string) {
	if *measuring {
		x.repeat(ofAll+name, 10, func(int) { time.Sleep(time.Second) })
	}
}

// timeObjects times requests beside many classic queues, exchanges, bindings, consumers and connections.
func timeObjects(x *trial, size int) {
	const queuesOfAClient = 5
	n := amount(130) * size
	var queues, exchanges, bindings []object
	for i := range n {
		queues = append(queues, definedQueue(fmt.Sprint("q", i)))
		exchanges = append(exchanges, object{"name": fmt.Sprint("x", i), "type": "topic", "durable": true})
		for _, key := range []string{"a", "b", "c"} {
			bindings = append(bindings, object{
				"source": fmt.Sprint("x", i), "destination": fmt.Sprint("q", i), "destination_type": "queue", "routing_key": key,
			})
		}
	}
	in := "/" + x.vhost
	x.step("import a queue with an exchange and three bindings", n, func() {
		x.call(http.MethodPost, "definitions"+in, object{"queues": queues, "exchanges": exchanges, "bindings": bindings})
	})
	for first := 0; first < n; first += queuesOfAClient {
		ch := x.channel()
		for i := range queuesOfAClient {
			x.consume(ch, fmt.Sprint("q", first+i), false, nil)
		}
	}
	connection := x.listedConnection()
	x.get("show a queue", "queues"+in+"/q7", 300)
	x.get("list a queue's bindings", "queues"+in+"/q7/bindings", 300)
	x.get("show a binding", "bindings"+in+"/e/x7/q/q7/b", 300)
	x.get("show an exchange", "exchanges"+in+"/x7", 300)
	x.get("show a connection", "connections/"+url.PathEscape(connection), 300)
	x.get("show a channel", "channels/"+url.PathEscape(connection+" (1)"), 300)
	x.get(ofAll+"list the queues", "queues"+in, 10)
	x.get(ofAll+"list the connections", "connections", 10)
	x.get(ofAll+"export the vhost", "definitions"+in, 10)
	x.repeat("declare a queue over HTTP", amount(100), func(i int) {
		x.call(http.MethodPut, fmt.Sprint("queues", in, "/new", i), object{"durable": true})
	})
	x.repeat("import one queue", amount(100), func(i int) {
		x.call(http.MethodPost, "definitions"+in, object{"queues": []object{definedQueue(fmt.Sprint("imported", i))}})
	})
}

// listedConnection returns the name of one of the vhost's connections. RabbitMQ lists their channels only after some seconds.
func (x *trial) listedConnection() string {
	for range 60 {
		var channels []struct {
			Connection struct{ Name string } `json:"connection_details"`
		}
		must(x.T, json.Unmarshal(x.call(http.MethodGet, "vhosts/"+x.vhost+"/channels", nil), &channels))
		if len(channels) == len(x.connections) && channels[0].Connection.Name != "" {
			return channels[0].Connection.Name
		}
		time.Sleep(time.Second)
	}
	x.Fatal("the channels are not listed")
	return ""
}

// timeTenants times requests beside many tenants, which each have a vhost, a user and a permission.
func timeTenants(x *trial, size int) {
	n := amount(70) * size
	tenant := func(i int) string { return fmt.Sprint(x.vhost, "-", i) }
	user := func(name string) object {
		return object{"name": name, "tags": "", "password_hash": "", "hashing_algorithm": "rabbit_password_hashing_sha256"}
	}
	var vhosts, users, permissions []object
	for i := range n {
		vhosts, users = append(vhosts, object{"name": tenant(i)}), append(users, user(tenant(i)))
		permissions = append(permissions, allRights(tenant(i), tenant(i)))
		x.created = append(x.created, "vhosts/"+tenant(i), "users/"+tenant(i))
	}
	for _, name := range []string{"import a tenant", "import an unchanged tenant"} {
		x.step(name, n, func() {
			x.call(http.MethodPost, "definitions", object{"vhosts": vhosts, "users": users, "permissions": permissions})
		})
	}
	x.get("show a vhost", "vhosts/"+tenant(7), 300)
	x.get("show a user", "users/"+tenant(7), 300)
	x.get(ofAll+"list the vhosts", "vhosts", 10)
	x.get(ofAll+"show the overview", "overview", 30)
	x.idle("idle for a second")
	added := amount(100)
	x.repeat("add a vhost", added, func(i int) { x.call(http.MethodPut, "vhosts/"+tenant(n+i), object{}) })
	x.repeat("add a user with a hash", added, func(i int) { x.call(http.MethodPut, "users/"+tenant(n+i), user(tenant(n+i))) })
	x.repeat("set a permission", added, func(i int) {
		name := tenant(n + i)
		x.call(http.MethodPut, "permissions/"+name+"/"+name, allRights(name, name))
	})
	x.repeat("delete a user", added, func(i int) { x.call(http.MethodDelete, "users/"+tenant(n+i), nil) })
	x.repeat("delete a vhost", added, func(i int) { x.call(http.MethodDelete, "vhosts/"+tenant(n+i), nil) })
}
