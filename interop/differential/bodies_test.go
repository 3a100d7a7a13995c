package differential

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// form is a valid request body or entry of definitions, with the route that shows its effect.
type form struct {
	route  string // the request's route, or the section of the definitions
	valid  string
	effect string
	needs  []int // the prerequisites, as indexes into creations
}

// The positions, in the list named creations, of the requests that create a queue and a user.
const needsQueue, needsUser = 0, 5

const (
	validQueue    = `"durable":true,"auto_delete":false,"arguments":{"x-max-length":5}`
	validExchange = `"type":"topic","durable":true,"auto_delete":false,"internal":false,"arguments":{"a":1}`
	validPolicy   = `"pattern":"^z","definition":{"max-length":5},"priority":1,"apply-to":"queues"`
	validAccess   = `"configure":"c","write":"w","read":"r"`
	validTopic    = `"exchange":"amq.topic","write":"w","read":"r"`
	validVhost    = `"description":"d","tags":["t"],"default_queue_type":"classic"`
	getAll        = `{"count":9,"ackmode":"ack_requeue_false","encoding":"auto"}`
)

var validUser = `"password_hash":"` + anyHash + `","hashing_algorithm":"rabbit_password_hashing_sha256","tags":["management"],"limits":{"max-channels":5}`

var requestForms = []form{
	{"PUT /queues/{vhost}/{queue}", validQueue, "GET /queues/{vhost}/{queue}", nil},
	{"PUT /exchanges/{vhost}/{exchange}", validExchange, "GET /exchanges/{vhost}/{exchange}", nil},
	{"POST /bindings/{vhost}/e/amq.topic/q/{queue}", `"routing_key":"k","arguments":{"a":1}`,
		"GET /queues/{vhost}/{queue}/bindings", []int{needsQueue}},
	{"PUT /policies/{vhost}/{policy}", validPolicy, "GET /policies/{vhost}/{policy}", nil},
	{"PUT /operator-policies/{vhost}/{policy}", validPolicy, "GET /operator-policies/{vhost}/{policy}", nil},
	{"PUT /users/{user}", validUser, "GET /users/{user}", nil},
	{"PUT /users/{user}", `"password_hash":"","tags":"","permissions":{"{vhost}":` + allAccess + `}`, "GET /users/{user}/permissions", nil},
	{"PUT /permissions/{vhost}/{user}", validAccess, "GET /permissions/{vhost}/{user}", []int{needsUser}},
	{"PUT /topic-permissions/{vhost}/{user}", validTopic, "GET /topic-permissions/{vhost}/{user}", []int{needsUser}},
	{"PUT /user-limits/{user}/max-channels", `"value":5`, "GET /user-limits/{user}", []int{needsUser}},
	{"PUT /vhost-limits/{other}/max-queues", `"value":5`, "GET /vhost-limits/{other}", nil},
	{"PUT /vhosts/{other}", validVhost, "GET /vhosts/{other}", nil},
	{"PUT /global-parameters/{parameter}", `"value":{"a":1}`, "GET /global-parameters/{parameter}", nil},
	{"PUT /parameters/federation-upstream/{vhost}/{parameter}", `"value":{"uri":"amqp://"}`,
		"GET /parameters/federation-upstream/{vhost}/{parameter}", nil},
	{"POST /users/bulk-delete", `"users":["{user}"]`, "GET /users/{user}", []int{needsUser}},
	{"POST /exchanges/{vhost}/amq.default/publish",
		`"routing_key":"{queue}","payload":"p","payload_encoding":"string","properties":{"delivery_mode":2,"headers":{"a":1},"message_id":"m","timestamp":5}`,
		"POST /queues/{vhost}/{queue}/get", []int{needsQueue}},
	{"POST /queues/{vhost}/{queue}/get", `"count":1,"ackmode":"ack_requeue_false","encoding":"auto","truncate":9`,
		"POST /queues/{vhost}/{queue}/get", []int{needsQueue}},
}

var definitionForms = []form{
	{"queues", `"name":"{queue}","vhost":"{vhost}",` + validQueue, "GET /queues/{vhost}/{queue}", nil},
	{"exchanges", `"name":"{exchange}","vhost":"{vhost}",` + validExchange, "GET /exchanges/{vhost}/{exchange}", nil},
	{"bindings", `"source":"amq.topic","vhost":"{vhost}","destination":"{queue}","destination_type":"queue","routing_key":"k","arguments":{"a":1}`,
		"GET /queues/{vhost}/{queue}/bindings", []int{needsQueue}},
	{"policies", `"name":"{policy}","vhost":"{vhost}",` + validPolicy, "GET /policies/{vhost}/{policy}", nil},
	{"users", `"name":"{user}",` + validUser, "GET /users/{user}", nil},
	{"vhosts", `"name":"{other}","limits":[],"metadata":{` + validVhost + `}`, "GET /vhosts/{other}", nil},
	{"permissions", `"user":"{user}","vhost":"{vhost}",` + validAccess, "GET /permissions/{vhost}/{user}", []int{needsUser}},
	{"topic_permissions", `"user":"{user}","vhost":"{vhost}",` + validTopic, "GET /topic-permissions/{vhost}/{user}", []int{needsUser}},
	{"global_parameters", `"name":"{parameter}","value":{"a":1}`, "GET /global-parameters/{parameter}", nil},
	{"parameters", `"name":"limits","vhost":"{other}","component":"vhost-limits","value":{"max-queues":5}`,
		"GET /vhost-limits/{other}", nil},
	{"parameters", `"name":"{policy}","vhost":"{vhost}","component":"operator_policy","value":{` + validPolicy + `}`,
		"GET /operator-policies/{vhost}/{policy}", nil},
}

// replacements are the JSON values that are substituted for a field of a valid request. Each seed
// tries two. The first two matter most, and fall to the seeds for which RabbitMQ's answers are
// recorded.
var replacements = []string{missing, `[]`, `null`, `""`, `{}`, `"true"`, `"5"`, `5`, `true`, `-1`, `1.5`, `["x"]`}

// mutation is a valid JSON request body with one value replaced. An empty path replaces the whole
// body.
type mutation struct {
	form
	path        []string
	replacement string
}

func mutationsOf(forms []form) (all []mutation) {
	for pair := range slices.Chunk(replacements, 2) {
		for _, f := range forms {
			for _, path := range pathsIn(parseJSON("{"+f.valid+"}"), nil) {
				all = append(all, mutation{f, path, pair[0]}, mutation{f, path, pair[1]})
			}
		}
	}
	return slices.DeleteFunc(all, mutation.corruptsRabbitMQ)
}

// corruptsRabbitMQ reports whether RabbitMQ would store a name that is no string, or one that other
// test conversations share. Nothing can delete the former, and some listings fail from then on.
func (m mutation) corruptsRabbitMQ() bool {
	global := slices.Contains([]string{"users", "vhosts", "global_parameters"}, m.route)
	badName := slices.Equal(m.path, []string{"name"}) && (global || !strings.HasPrefix(m.replacement, `"`))
	emptyParameter := m.route == "global_parameters" && len(m.path) == 0 && m.replacement == "{}"
	return badName || emptyParameter
}

// pathsIn returns the path of a value and those of the keys in it, two levels deep.
func pathsIn(value any, path []string) [][]string {
	paths := [][]string{path}
	if fields, ok := value.(jsonObject); ok && len(path) < 2 {
		for _, key := range slices.Sorted(maps.Keys(fields)) {
			paths = append(paths, pathsIn(fields[key], append(slices.Clone(path), key))...)
		}
	}
	return paths
}

// text returns the mutated JSON.
func (m mutation) text() string {
	if len(m.path) == 0 {
		return strings.TrimPrefix(m.replacement, missing)
	}
	whole := parseJSON("{" + m.valid + "}").(jsonObject)
	fields, key := whole, m.path[len(m.path)-1]
	if len(m.path) == 2 {
		fields = whole[m.path[0]].(jsonObject)
	}
	if fields[key] = parseJSON(m.replacement); m.replacement == missing {
		delete(fields, key)
	}
	return jsonText(whole)
}

var requestMutations, definitionMutations = mutationsOf(requestForms), mutationsOf(definitionForms)

func playBodies(d *dialogue) {
	playMutations(d, requestMutations, func(m mutation) (string, string, string) { return m.route, m.route, m.text() })
}

func playDefinitions(d *dialogue) {
	playMutations(d, definitionMutations, func(m mutation) (string, string, string) {
		return "definitions of " + m.route, "POST /definitions", fmt.Sprintf(`{%q:[%s]}`, m.route, m.text())
	})
}

// seedsForAll is the number of consecutive seeds needed to try every altered request body.
const seedsForAll = 300

// playMutations notes the status of each mutated request and, if it succeeds, its effect.
func playMutations(d *dialogue, all []mutation, request func(mutation) (topic, route, body string)) {
	v := d.visit("")
	v.prepare("PUT /vhosts/{vhost}", nil)
	each := uint64(len(all)/seedsForAll + 1)
	for i := range each {
		m := all[((d.seed-1)*each+i)%uint64(len(all))]
		v.rename(fmt.Sprint(i))
		v.prepareFor(m.form)
		topic, route, body := request(m)
		routesAsked.Store(route, true)
		answer, _, _ := strings.Cut(v.answer(route, body), " ")
		if answer[0] == '2' {
			answer += " then " + v.answer(m.effect, map[bool]string{true: getAll}[m.effect[0] == 'P'])
		}
		d.note(topic, "with ."+strings.Join(m.path, ".")+" = "+m.replacement, answer)
	}
}

// prepareFor creates the objects that a request body refers to.
func (v *visit) prepareFor(f form) {
	for _, i := range f.needs {
		v.prepare(creations[i].route, creations[i].bodies[0])
	}
	if strings.HasSuffix(f.route, "/get") {
		v.prepare("POST /exchanges/{vhost}/amq.default/publish",
			`{"routing_key":"{queue}","payload":"p","payload_encoding":"string","properties":{}}`)
	}
	if strings.Contains(f.effect, "{other}") {
		v.removeLater("vhosts", v.names["other"])
	}
	if strings.Contains(f.effect, "vhost-limits") {
		v.prepare("PUT /vhosts/{other}", nil)
	}
}
