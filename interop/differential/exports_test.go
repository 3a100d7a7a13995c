package differential

import (
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	"slices"
)

// releases are versions of RabbitMQ whose exports differ in form, oldest first.
var releases = []string{
	"3.5.7", "3.6.0", "3.6.16", "3.7.28", "3.8.35", "3.9.29", "3.10.25", "3.11.28", "3.12.14", "3.13.7", "4.0.9", "4.1.8", "4.2.5",
}

// export writes definitions as one release does.
type export struct {
	*visit
	release string
	byCtl   bool // written by rabbitmqctl export_definitions, not by the HTTP API
}

func (e export) since(release string) bool {
	return slices.Index(releases, e.release) >= slices.Index(releases, release)
}

// playExports imports an export, and compares the objects that it creates and its user's login.
func playExports(d *dialogue) {
	e := export{visit: d.visit(""), release: releases[(d.seed-1)%uint64(len(releases))]}
	e.byCtl = e.since("3.8.35") && d.chance(50)
	route := oneOf(d, "POST /definitions", "POST /definitions", "POST /all-configuration")
	file := e.cluster()
	whole := !e.since("3.6.16") || d.chance(75)
	if !whole {
		e.prepare("PUT /vhosts/{vhost}", nil)
		route, file = "POST /definitions/{vhost}", e.oneVhost(file)
	}
	routesAsked.Store(route, true)
	d.note("export of "+e.release, route+" "+jsonText(file["policies"]), e.answer(route, file))
	e.ask("GET /definitions", nil)
	if whole {
		e.user = e.names["user"]
		e.ask("GET /whoami", nil)
	}
}

func (e export) cluster() jsonObject {
	file := jsonObject{
		"rabbit_version": e.release,
		"users":          list{e.account()},
		"vhosts":         list{e.vhost()},
		"parameters":     e.parameters(),
		"policies":       list{e.policy()},
		"permissions":    list{jsonObject{"user": "{user}", "vhost": "{vhost}", "configure": "", "write": ".*", "read": "^a"}},
		"queues":         list{e.queue()},
		"exchanges":      e.exchanges(),
		"bindings": list{
			jsonObject{
				"source":           "{exchange}",
				"vhost":            "{vhost}",
				"destination":      "{queue}",
				"destination_type": "queue",
				"routing_key":      oneOf(e.dialogue, oddTexts...),
				"arguments":        e.noArguments(),
			},
			jsonObject{
				"source":           "amq.match",
				"vhost":            "{vhost}",
				"destination":      "{exchange}",
				"destination_type": "exchange",
				"routing_key":      "",
				"arguments":        jsonObject{"x-match": "any", "a": 1},
			},
		},
	}
	if e.since("3.6.16") {
		file["global_parameters"] = list{jsonObject{"name": "{parameter}", "value": oneOf[any](e.dialogue, "text", jsonObject{"a": 1})}}
	}
	if e.since("3.7.28") {
		file["topic_permissions"] = list{
			jsonObject{"user": "{user}", "vhost": "{vhost}", "exchange": "amq.topic", "write": "^a", "read": ".*"},
		}
	}
	if e.since("3.8.35") {
		file["rabbitmq_version"], file["product_name"], file["product_version"] = e.release, "RabbitMQ", e.release
	}
	if e.since("4.1.8") && !e.byCtl {
		file["rabbitmq_definition_format"], file["original_cluster_name"], file["explanation"] = "cluster",
			"rabbit@a", "Definitions of cluster 'rabbit@a'"
	}
	return file
}

// oneVhost returns the export of a single vhost.
func (e export) oneVhost(cluster jsonObject) jsonObject {
	file := jsonObject{"rabbit_version": e.release}
	for _, section := range []string{"parameters", "policies", "queues", "exchanges", "bindings"} {
		for _, row := range cluster[section].(list) {
			delete(row.(jsonObject), "vhost")
		}
		file[section] = cluster[section]
	}
	if e.since("4.1.8") {
		file["rabbitmq_definition_format"], file["original_vhost_name"], file["description"] = "single_virtual_host", "old", ""
		file["metadata"], file["limits"] = jsonObject{"description": "", "tags": list{}}, list{}
	}
	return file
}

// noArguments returns an empty table. Erlang's encoders sometimes write one as a list.
func (e export) noArguments() any { return oneOf[any](e.dialogue, jsonObject{}, list{}) }

func (e export) account() jsonObject {
	user := jsonObject{"name": "{user}", "tags": "monitoring,policymaker", "password_hash": passwordHash(sha256.New(), e.names["user"])}
	switch algorithm := oneOf(e.dialogue, "md5", "sha256", "sha512"); {
	case !e.since("3.6.0"):
		user["password_hash"] = passwordHash(md5.New(), e.names["user"])
	case e.since("3.6.16"):
		user["hashing_algorithm"] = "rabbit_password_hashing_" + algorithm
		if algorithm == "md5" {
			user["password_hash"] = passwordHash(md5.New(), e.names["user"])
		} else if algorithm == "sha512" {
			user["password_hash"] = passwordHash(sha512.New(), e.names["user"])
		}
	}
	if e.since("3.9.29") {
		user["tags"] = list{"monitoring", "policymaker"}
	}
	if e.since("3.8.35") {
		user["limits"] = oneOf(e.dialogue, jsonObject{}, jsonObject{"max-connections": 7})
	}
	return user
}

func (e export) vhost() jsonObject {
	vhost := jsonObject{"name": "{vhost}"}
	metadata := jsonObject{"description": "é", "tags": list{"a"}}
	if e.since("3.11.28") {
		metadata["default_queue_type"] = "classic"
	}
	switch {
	case e.byCtl:
		vhost["limits"], vhost["metadata"] = oneOf[any](e.dialogue, list{}, jsonObject{"max-queues": 9}), metadata
	case e.since("3.13.7"):
		vhost["description"], vhost["tags"], vhost["metadata"] = "é", list{"a"}, metadata
	}
	return vhost
}

func (e export) parameters() list {
	all := list{
		jsonObject{
			"component": "federation-upstream",
			"vhost":     "{vhost}",
			"name":      "u",
			"value":     jsonObject{"uri": "amqp://", "ack-mode": "on-confirm", "trust-user-id": false},
		},
	}
	if e.since("3.7.28") {
		all = append(all, jsonObject{
			"component": "vhost-limits",
			"vhost":     "{vhost}",
			"name":      "limits",
			"value":     jsonObject{"max-queues": 9},
		},
			jsonObject{"component": "operator_policy", "vhost": "{vhost}", "name": "o", "value": parseJSON("{" + validPolicy + "}")})
	}
	return all
}

func (e export) policy() jsonObject {
	definition := jsonObject{"message-ttl": 60000}
	if e.since("3.6.0") && e.chance(30) {
		definition["queue-mode"] = "lazy"
	}
	if !e.since("4.0.9") && e.seed > uint64(len(releases)) && e.chance(10) {
		definition["ha-mode"], definition["ha-sync-mode"] = "all", "automatic"
	}
	return jsonObject{
		"vhost":      "{vhost}",
		"name":       "p",
		"pattern":    "^q",
		"apply-to":   oneOf(e.dialogue, "all", "queues"),
		"definition": definition,
		"priority":   0,
	}
}

func (e export) queue() jsonObject {
	arguments := e.some(2, []option{
		{"x-max-priority", list{5}},
		{"x-dead-letter-exchange", list{"", "dead"}},
		{"x-expires", list{3600000}},
		{"x-queue-mode", list{"lazy"}},
	})
	kind := "classic"
	if e.since("3.8.35") && e.chance(20) {
		kind = "quorum"
		arguments = jsonObject{"x-queue-type": "quorum", "x-delivery-limit": 5}
	}
	queue := jsonObject{
		"name":        "{queue}",
		"vhost":       "{vhost}",
		"durable":     kind != "classic" || e.chance(80),
		"auto_delete": false,
		"arguments":   arguments,
	}
	if e.byCtl {
		queue["type"] = kind
	}
	return queue
}

func (e export) exchanges() list {
	all := list{
		jsonObject{
			"name":        "{exchange}",
			"vhost":       "{vhost}",
			"type":        oneOf(e.dialogue, "direct", "topic"),
			"durable":     e.chance(80),
			"auto_delete": false,
			"arguments":   e.noArguments(),
		},
	}
	if !e.byCtl {
		all[0].(jsonObject)["internal"] = e.chance(20)
	}
	if e.chance(30) { // as a plugin would add it
		all = append(all, jsonObject{
			"name":        "amq.plugin",
			"vhost":       "{vhost}",
			"type":        "topic",
			"durable":     true,
			"auto_delete": false,
			"internal":    true,
			"arguments":   jsonObject{},
		})
	}
	return all
}
