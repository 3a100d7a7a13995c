package differential

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// oddTexts are unusual strings that the tests put into names and routing keys.
var oddTexts = []string{"", "#", "a.*", "a/b", "a%b", "a%2Fb", "é", "a b", "a+b", "a~b", "?&=", `"\`, "<;,:@>", "日本"}

// escapes are the ways in which tools write a name in a path.
var escapes = []func(string) string{
	url.PathEscape,
	func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") },
	func(s string) string { // every byte, with lowercase digits
		return regexp.MustCompile("..").ReplaceAllString(fmt.Sprintf("%x", s), "%$0")
	},
}

// request is a route with the bodies that the tests send to it.
type request struct {
	route  string
	bodies []string
}

const (
	toQueue    = "/bindings/{vhost}/e/{exchange}/q/{queue}"
	toExchange = "/bindings/{vhost}/e/{exchange}/e/{other}"
	allAccess  = `{"configure":".*","write":".*","read":".*"}`
)

// RabbitMQ cannot list a binding that has both arguments and a tilde in its key.
var bindingBodies = []string{`{"routing_key":"{key}"}`, `{"routing_key":"{key}"}`, `{"routing_key":"#","arguments":{"a":1}}`, `{}`}

// creations are the HTTP requests that create a test's objects, in an order in which all succeed. A
// topic permission names an exchange that is never deleted, because RabbitMQ deletes the permission
// with it.
var creations = []request{
	{"PUT /queues/{vhost}/{queue}",
		[]string{
			`{"durable":true}`, `{"durable":true,"arguments":{"x-max-length":5,"a":[1,"b",{"c":1.5}]}}`,
			`{"durable":false,"auto_delete":true}`,
		}},
	{"PUT /exchanges/{vhost}/{exchange}",
		[]string{
			`{"type":"direct","durable":true}`, `{"type":"topic","durable":true}`,
			`{"type":"fanout","durable":false,"arguments":{"alternate-exchange":"x"}}`,
		}},
	{"PUT /exchanges/{vhost}/{other}", []string{`{"type":"fanout","durable":true}`, `{"type":"headers","durable":true,"internal":true}`}},
	{"POST " + toQueue, bindingBodies},
	{"POST " + toExchange, bindingBodies},
	{"PUT /users/{user}", []string{`{"password_hash":"` + anyHash + `","tags":"management, x"}`, `{"password_hash":"","tags":[]}`}},
	{"PUT /permissions/{vhost}/{user}", []string{allAccess, `{"configure":"","write":"^a","read":"b$"}`}},
	{"PUT /topic-permissions/{vhost}/{user}",
		[]string{`{"exchange":"{policy}","write":"^a","read":""}`, `{"exchange":"amq.topic","write":".*","read":".*"}`}},
	{"PUT /user-limits/{user}/max-channels", []string{`{"value":10}`, `{"value":0}`}},
	{"PUT /vhost-limits/{vhost}/max-queues", []string{`{"value":10}`, `{"value":20}`}},
	{"PUT /policies/{vhost}/{policy}",
		[]string{
			`{"pattern":"^z","definition":{"max-length":5}}`,
			`{"pattern":"z","definition":{"alternate-exchange":"a"},"priority":3,"apply-to":"exchanges"}`,
		}},
	{"PUT /operator-policies/{vhost}/{policy}", []string{`{"pattern":"^z","definition":{"message-ttl":60000},"apply-to":"queues"}`}},
	{"PUT /global-parameters/{parameter}", []string{`{"value":{"a":[1,"b"]}}`, `{"value":"text"}`, `{"value":5}`}},
	{"PUT /parameters/federation-upstream/{vhost}/{parameter}", []string{`{"value":{"uri":"amqp://","expires":1000}}`}},
	{"POST /exchanges/{vhost}/{exchange}/publish",
		[]string{`{"routing_key":"{key}","payload":"é","payload_encoding":"string","properties":{}}`}},
	{"POST /exchanges/{vhost}/amq.default/publish", []string{
		`{"routing_key":"{queue}","payload":"/wA=","payload_encoding":"base64","properties":{"delivery_mode":2,"priority":1,"timestamp":5,"headers":{"a":{"b":[1]}}}}`,
		`{"routing_key":"{queue}","payload":"text","payload_encoding":"string","properties":{"message_id":"m"}}`}},
}

// changes are the HTTP requests that may change a broker's state, apart from those that first
// create the test's objects.
var changes = []request{
	{"PUT /vhosts/{vhost}",
		[]string{``, `{"description":"é","tags":"a,b"}`, `{"description":"d","tags":["a"],"default_queue_type":"classic"}`}},
	{"POST /queues/{vhost}/{queue}/get", []string{
		`{"count":5,"ackmode":"ack_requeue_false","encoding":"auto"}`,
		`{"count":1,"ackmode":"reject_requeue_false","encoding":"base64","truncate":1}`}},
	{"POST /users/bulk-delete", []string{`{"users":["{user}","nobody"]}`}},
	{"PUT /exchanges/{vhost}/amq.new", []string{`{"type":"direct","durable":true}`}},
	{"PUT /queues/{vhost}/amq.new", []string{`{"durable":true}`}},
	{"PUT /queues/missing/{queue}", []string{`{"durable":true}`}},
	{"PUT /permissions/missing/{user}", []string{allAccess}},
	{"PUT /policies/missing/{policy}", []string{`{"pattern":"^z","definition":{"max-length":5}}`}},
	{"PUT /vhost-limits/{vhost}/max-nothing", []string{`{"value":1}`}},
	{"PUT /user-limits/{user}/max-nothing", []string{`{"value":1}`}},
	{"PUT /parameters/nothing/{vhost}/{parameter}", []string{`{"value":{}}`}},
	{"POST /bindings/{vhost}/e/amq.default/q/{queue}", bindingBodies},
}

// bare are the requests without a body. {properties} is the key of a binding, escaped once or
// twice.
var bare = routesOf(`
	GET /queues/{vhost}/{queue} /queues/{vhost}/{queue}/bindings /queues/{vhost}/{queue}?columns=name,durable /queues /queues/{vhost} /queues/missing
	GET /exchanges /exchanges/{vhost} /exchanges/{vhost}/{exchange} /exchanges/{vhost}/amq.default /exchanges/{vhost}/{exchange}?columns=type,nothing
	GET /exchanges/{vhost}/{exchange}/bindings/source /exchanges/{vhost}/{other}/bindings/destination /exchanges/{vhost}/amq.default/bindings/source
	GET /bindings /bindings/{vhost} ` + toQueue + ` ` + toExchange + ` ` + toQueue + `/{properties} ` + toExchange + `/{properties}
	GET /vhosts /vhosts/{vhost} /vhosts/{vhost}/permissions /vhosts/{vhost}/topic-permissions /vhosts/missing /aliveness-test/missing
	GET /users /users/{user} /users/{user}/permissions /users/{user}/topic-permissions /users/without-permissions /user-limits /user-limits/{user}
	GET /permissions /permissions/{vhost}/{user} /topic-permissions /topic-permissions/{vhost}/{user} /vhost-limits /vhost-limits/{vhost}
	GET /policies /policies/{vhost} /policies/{vhost}/{policy} /operator-policies /operator-policies/{vhost} /operator-policies/{vhost}/{policy}
	GET /parameters /parameters/federation-upstream /parameters/federation-upstream/{vhost} /parameters/federation-upstream/{vhost}/{parameter}
	GET /global-parameters /global-parameters/{parameter} /definitions/{vhost} /definitions/missing /whoami /connections/missing /channels/missing /nothing
	DELETE /queues/{vhost}/{queue} /queues/{vhost}/{queue}?if-empty=true /queues/{vhost}/{queue}?if-unused=true /queues/{vhost}/{queue}/contents
	DELETE /exchanges/{vhost}/{exchange} /exchanges/{vhost}/{exchange}?if-unused=true /exchanges/{vhost}/amq.direct /exchanges/{vhost}/amq.default
	DELETE ` + toQueue + `/{properties} ` + toExchange + `/{properties} /users/{user} /permissions/{vhost}/{user} /topic-permissions/{vhost}/{user}
	DELETE /topic-permissions/{vhost}/{user}/{policy} /user-limits/{user}/max-channels /vhost-limits/{vhost}/max-queues /policies/{vhost}/{policy}
	DELETE /operator-policies/{vhost}/{policy} /global-parameters/{parameter} /parameters/federation-upstream/{vhost}/{parameter}
	DELETE /vhosts/{vhost}/deletion/protection /vhosts/missing /connections/missing /connections/username/{user} /overview
	POST /vhosts/{vhost}/deletion/protection`)

// routesOf reads lines that have a method and paths.
func routesOf(text string) (routes []string) {
	for l := range strings.Lines(strings.TrimSpace(text)) {
		words := strings.Fields(l)
		for _, path := range words[1:] {
			routes = append(routes, words[0]+" "+path)
		}
	}
	return routes
}

var listOptions = []option{
	{"page", list{1, 1, 1, 2, 3, 0, "x"}},
	{"page_size", list{1, 2, 500, 501, 0}},
	{"name", list{"", "Q", "^b", "nothing"}},
	{"use_regex", list{true, false}},
	{"sort", list{"name", "auto_delete", "nothing"}},
	{"sort_reverse", list{true, false}},
	{"columns", list{"name", "name,durable", "name,nothing"}},
	{"disable_stats", list{true}},
	{"enable_queue_totals", list{true}},
	{"pagination", list{true}},
}

// playRoutes creates objects with odd names, and reads, changes and deletes them as several users.
func playRoutes(d *dialogue) {
	v := d.visit(oneOf(d, oddTexts...))
	v.escape = oneOf(d, escapes...)
	v.names["key"] = oddTexts[d.seed%uint64(len(oddTexts))]
	d.note("names", "", v.names["vhost"]+" "+v.escape("a+b")+" "+v.names["key"])
	v.ask("PUT /vhosts/{vhost}", nil)
	other := v.taggedUser(oneOf(d, "management", "policymaker", "monitoring"))
	for _, r := range creations {
		if d.chance(85) {
			v.ask(r.route, oneOf(d, r.bodies...))
		}
	}
	v.listQueues()
	for _, v.names["properties"] = range v.propertiesKeys() {
		v.ask("GET "+toQueue+"/{properties}", nil)
	}
	for range 16 {
		if v.user = "guest"; d.chance(15) {
			v.user = other
		}
		if r := oneOf(d, oneOf(d, creations, changes)...); d.chance(25) {
			v.ask(r.route, oneOf(d, r.bodies...))
		} else {
			v.ask(oneOf(d, bare...), nil)
		}
	}
	v.user = "guest"
	for _, route := range routesOf("GET /definitions /users/{user}\nDELETE /vhosts/{vhost}\nGET /permissions") {
		v.ask(route, nil)
	}
}

// taggedUser creates a user who has one tag and every permission in the vhost.
func (v *visit) taggedUser(tag string) string {
	name := tag + v.mark
	v.removeLater("users", name)
	v.prepare("PUT /users/"+name, jsonObject{"password_hash": passwordHash(sha256.New(), name), "tags": tag})
	v.prepare("PUT /permissions/{vhost}/"+name, allAccess)
	return name
}

// propertiesKeys returns the identifier (properties_key) of the test's binding in both spellings,
// in a random order: as listings have it, and unescaped, as Ansible sends it.
func (v *visit) propertiesKeys() []string {
	key := v.names["key"]
	if key == "" {
		return []string{"~"}
	}
	keys := []string{key, strings.ReplaceAll(url.QueryEscape(key), "~", "%7E")}
	if v.chance(50) {
		slices.Reverse(keys)
	}
	return keys
}

// listQueues lists the vhost's queues with random query parameters.
func (v *visit) listQueues() {
	v.prepare("PUT /queues/{vhost}/b", `{"durable":true,"auto_delete":true}`)
	v.prepare("PUT /queues/{vhost}/a", `{"durable":true}`)
	for range 3 {
		query := url.Values{}
		if v.chance(60) {
			query.Set("page", "1")
		}
		for key, value := range v.some(5, listOptions) {
			query.Set(key, fmt.Sprint(value))
		}
		v.ask("GET /queues/{vhost}?"+query.Encode(), nil)
	}
}
