package differential

import (
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// RabbitMQ publishes statistics every 5 s, so all comparisons of the HTTP API's fields read one
// vhost with clients and traffic, which is set up once for each broker. Its connection ends with
// the broker.
var busyVhosts sync.Map // maps a target's address to a func() (map[string]string, error)

const busyMark = "-busy"

// readings are the routes whose fields are compared.
var readings = routesOf(`
	GET /queues/{vhost}/classic /queues/{vhost}/quorum /queues/{vhost}/stream /aliveness-test/%2F /deprecated-features /overview
	GET /queues/{vhost}/classic?lengths_age=1800&lengths_incr=600 /queues /queues/{vhost} /queues/detailed /queues/{vhost}?page=1
	GET /queues/{vhost}?disable_stats=true /queues/{vhost}?disable_stats=true&enable_queue_totals=true /queues/{vhost}/classic?columns=messages,message_stats.ack
	GET /queues/{vhost}/classic?msg_rates_age=60&msg_rates_incr=5 /overview?lengths_age=60&lengths_incr=5 /overview?columns=object_totals,node
	GET /exchanges/{vhost}/x /exchanges/{vhost} /vhosts /vhosts/{vhost} /vhosts/{vhost}/connections /vhosts/{vhost}/channels /whoami /version
	GET /connections /connections/{connection} /connections/{connection}/channels /connections/username/guest /channels /channels/{channel}
	GET /consumers /consumers/{vhost} /nodes /nodes/{node} /nodes/{node}/memory /nodes/missing@localhost /cluster-name /extensions /auth
	GET /feature-flags /deprecated-features/used /auth/attempts/{node} /auth/hash_password/x /definitions/{vhost} /all-configuration
	GET /shovels/{bridges} /shovels/vhost/{bridges}/s /federation-links/{bridges} /shovels /federation-links /healthchecks/node /healthchecks/node/{node}
	GET /health/checks/alarms /health/checks/local-alarms /health/checks/virtual-hosts /health/checks/is-in-service /health/checks/ready-to-serve-clients
	GET /health/checks/node-is-quorum-critical /health/checks/metadata-store/initialized /health/checks/metadata-store/initialized/with-data
	GET /health/checks/certificate-expiration/1/days /health/checks/certificate-expiration/1/ages /health/checks/port-listener/{port} /health/checks/port-listener/1
	GET /health/checks/protocol-listener/amqp /health/checks/protocol-listener/amqp091,http /health/checks/protocol-listener/stream
	GET /health/checks/quorum-queues-without-elected-leaders/all-vhosts /health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}
	GET /health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/q /health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}/pattern/q
	PUT /feature-flags/quorum_queue/enable /feature-flags/khepri_db/enable /feature-flags/nothing/enable
	POST /rebalance/queues /auth/hash_password/x`)

// playFields compares the fields of responses and their types. Consecutive seeds take consecutive
// routes.
func playFields(d *dialogue) {
	const each = 8
	v := &visit{dialogue: d, escape: url.PathEscape, user: "guest", own: busyMark, types: true}
	once, _ := busyVhosts.LoadOrStore(d.target.address, sync.OnceValue(v.busyVhost))
	v.names = once.(func() map[string]string)()
	for i := range uint64(each) {
		route := readings[((d.seed-1)*each+i)%uint64(len(readings))]
		if v.own = busyMark; strings.Contains(route, "shovels") || strings.Contains(route, "federation") {
			v.own = v.names["bridges"]
		}
		if route[0] == 'G' {
			v.ask(route, nil)
		} else {
			v.ask(route, "{}")
		}
	}
}

// busyVhost sets up the vhost, and returns the names of its objects.
func (v *visit) busyVhost() map[string]string {
	v.names = map[string]string{
		"vhost":   "v" + busyMark,
		"bridges": "bridges-of-fields",
		"port":    v.address[strings.LastIndex(v.address, ":")+1:],
	}
	for _, vhost := range []string{"{vhost}", "{bridges}"} {
		_, _ = v.send("DELETE /vhosts/"+vhost, nil) // an earlier run may have left the vhost
		v.prepare("PUT /vhosts/"+vhost, nil)
	}
	routesAsked.Store("PUT /cluster-name", true)
	v.prepare("PUT /cluster-name", `{"name":"differential"}`)
	v.prepare("PUT /policies/{vhost}/p", `{"pattern":".","definition":{"max-length-bytes":1000000},"apply-to":"queues"}`)
	v.prepare("PUT /parameters/shovel/{bridges}/s", `{"value":{"src-uri":"amqp:///{bridges}","src-queue":"a","dest-uri":"amqp:///{bridges}","dest-queue":"b"}}`)
	v.prepare("PUT /parameters/federation-upstream/{bridges}/busy", `{"value":{"uri":"amqp:///{bridges}","exchange":"amq.fanout"}}`)
	v.prepare("PUT /policies/{bridges}/p", `{"pattern":"^amq.direct$","definition":{"federation-upstream":"busy"},"apply-to":"exchanges"}`)
	v.makeTraffic()
	for _, wait := range [][2]string{
		{"/queues/{vhost}/classic", `"ack":1`},
		{"/queues/{vhost}/quorum", `"ack":1`},
		{"/queues/{vhost}/stream", `"consumers":1`},
		{"/queues/{vhost}/classic", `"messages":2`},
		{"/queues/{vhost}/quorum", `"messages":2`},
		{"/queues/{vhost}/stream", `"messages":3`},
		{"/vhosts/{vhost}/connections", `"recv_oct"`},
		{"/vhosts/{vhost}/channels", `"consumer_count":3`},
		{"/exchanges/{vhost}/x", `"publish_in":3`},
		{"/shovels/{bridges}", `"running"`},
		{"/federation-links/{bridges}", `"running"`},
	} {
		for !strings.Contains(v.prepare("GET "+wait[0], nil), wait[1]) {
			time.Sleep(50 * time.Millisecond)
		}
	}
	channel := parseJSON(v.prepare("GET /vhosts/{vhost}/channels", nil)).([]any)[0].(jsonObject)
	v.names["channel"], v.names["node"] = fmt.Sprint(channel["name"]), fmt.Sprint(channel["node"])
	v.names["connection"] = strings.TrimSuffix(v.names["channel"], " (1)")
	return v.names
}

// makeTraffic leaves a queue of each type with an acknowledged, an unacknowledged and a ready
// message.
func (v *visit) makeTraffic() {
	conn, err := amqp091.DialConfig(v.url("guest")+v.names["vhost"], amqp091.Config{Properties: amqp091.Table{"connection_name": "busy"}})
	v.must(err)
	ch, err := conn.Channel()
	v.must(err)
	v.must(ch.Confirm(false))
	v.must(ch.Qos(1, 0, false))
	v.must(ch.ExchangeDeclare("x", "fanout", true, false, false, false, nil))
	kinds := []string{"classic", "quorum", "stream"}
	for _, kind := range kinds {
		_, err = ch.QueueDeclare(kind, true, false, false, false, amqp091.Table{"x-queue-type": kind, "void": nil})
		v.must(err)
		v.must(ch.QueueBind(kind, "", "x", false, nil))
	}
	for range 3 {
		confirm, err := ch.PublishWithDeferredConfirm("x", "", false, false, amqp091.Publishing{
			Timestamp: time.Unix(5, 0),
			Body:      []byte("m"),
		})
		v.must(err)
		_, err = confirm.WaitContext(v.ctx)
		v.must(err)
	}
	for _, kind := range kinds {
		arguments := map[string]amqp091.Table{"stream": {"x-stream-offset": "first"}}[kind]
		deliveries, err := ch.Consume(kind, kind, false, kind == "classic", false, false, arguments)
		v.must(err)
		select {
		case m := <-deliveries:
			v.must(m.Ack(false))
		case <-v.ctx.Done():
			v.must(v.ctx.Err())
		}
	}
}
