package differential

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// jsonMark precedes the JSON in an answer. Such answers are compared field by field.
const jsonMark = " json "

func parseJSON(text string) (v any) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return "not JSON: " + text
	}
	return v
}

func oneOfNames(names string) *regexp.Regexp {
	return regexp.MustCompile("^(" + strings.Join(strings.Fields(names), "|") + ")$")
}

var (
	// statistics are the fields that RabbitMQ adds some seconds after an object is created. Only the
	// comparison named "fields" waits for them; the others ignore them.
	statistics = oneOfNames(`messages.* message_(bytes.*|stats) consumers? consumer_(capacity|utilisation) memory reductions.* garbage_collection
		storage_version policy operator_policy effective_policy_definition .*_consumer_tag head_message_timestamp (recv|send)_oct.* incoming outgoing deliveries`)
	// local fields have values that depend on the installation.
	local = oneOfNames(`node cluster_state .*_version product_name explanation original_cluster_name`)
	// tables are the JSON fields that hold a client's data, so they are compared whole.
	tables = oneOfNames(`arguments definition value limits properties effective_policy_definition`)
	// Routes that also list the objects of concurrent test conversations, and those whose order
	// RabbitMQ leaves open.
	sharedLists    = regexp.MustCompile(`^GET /([a-z-]+|users/without-permissions|queues/detailed|parameters/[a-z-]+|connections/username/[^/]+)(\?|$)`)
	unsharedLists  = regexp.MustCompile(`^GET /(nodes|feature-flags|deprecated-features|extensions)`)
	unorderedLists = regexp.MustCompile(`bindings|definitions|all-configuration|permissions|limits|parameters`)
	// RabbitMQ keeps a row after its last limit is deleted, and Understudy has more exchanges.
	noLimits = regexp.MustCompile(`"value":(\[\]|\{\}),"vhost"|"name":"limits","value":(\[\]|\{\})`)
	builtIn  = regexp.MustCompile(`"name":"amq\.(session|failover|qpid|rabbitmq\.(log|event))"`)
)

// comparable removes what may differ between two runs from the body of a response.
func (v *visit) comparable(route string, body any) any {
	shared := sharedLists.MatchString(route) && !unsharedLists.MatchString(route)
	rows := func(value any) any {
		all, ok := value.([]any)
		if !ok {
			return value
		}
		all = slices.DeleteFunc(all, func(row any) bool {
			text := jsonText(row)
			return builtIn.MatchString(text) || noLimits.MatchString(text) || (shared && !strings.Contains(text, v.own))
		})
		if unorderedLists.MatchString(route) {
			slices.SortFunc(all, func(a, b any) int { return strings.Compare(identity(a), identity(b)) })
		}
		return all
	}
	body = rows(body)
	if sections, ok := body.(jsonObject); ok && sections["bindings"] != nil {
		for name := range sections {
			sections[name] = rows(sections[name])
		}
	}
	if v.types {
		return typesOf(body)
	}
	return stable(body)
}

// identity returns the fields that tell a row from the others in its list.
func identity(row any) (text string) {
	fields, _ := row.(jsonObject)
	for _, name := range []string{
		"component", "name", "user", "exchange", "source", "destination_type", "destination", "routing_key", "arguments",
	} {
		text += jsonText(fields[name])
	}
	return text
}

var argumentsHash = regexp.MustCompile(`~.+`)

// stable removes statistics and installation-specific values from a JSON response.
func stable(value any) any {
	switch x := value.(type) {
	case []any:
		for _, element := range x {
			stable(element)
		}
	case jsonObject:
		for name, field := range x {
			text, _ := field.(string)
			switch {
			case statistics.MatchString(name), name == "idle_since":
				delete(x, name)
			case local.MatchString(name), name == "password_hash" && text != "" && text != anyHash:
				x[name] = typesOf(field)
			case name == "properties_key":
				x[name] = argumentsHash.ReplaceAllString(text, "~HASH")
			case !tables.MatchString(name):
				stable(field)
			}
		}
	}
	return value
}

// typesOf replaces each value with the name of its type, and each list with the union of its
// elements.
func typesOf(value any) any {
	switch x := value.(type) {
	case []any:
		var all any
		for _, element := range x {
			all = union(all, typesOf(element))
		}
		if all == nil {
			return list{}
		}
		return list{all}
	case jsonObject:
		types := jsonObject{}
		for name, field := range x {
			if strings.Contains(name, "@") {
				name = "NODE"
			}
			if name != "idle_since" { // this field is present only at times
				types[name] = typesOf(field)
			}
		}
		return types
	case string:
		return "string"
	case json.Number:
		return "number"
	case bool:
		return "boolean"
	}
	return nil
}

func union(a, b any) any {
	x, isObject := a.(jsonObject)
	if y, ok := b.(jsonObject); ok && isObject {
		for name := range y {
			x[name] = union(x[name], y[name])
		}
	}
	if a == nil || jsonText(a) == "[]" {
		return b
	}
	return a
}

// byField replaces each pair of JSON answers with one pair of lines for each field of RabbitMQ's.
// Understudy may have more fields, except in tables and where a query selects the columns.
func byField(ours, theirs []line) (a, b []line) {
	for i, t := range theirs[:min(len(ours), len(theirs))] {
		o := ours[i]
		ourStatus, ourText, isJSON := strings.Cut(o.answer, jsonMark)
		status, text, _ := strings.Cut(t.answer, jsonMark)
		if !isJSON || text == "" || o.question() != t.question() {
			a, b = append(a, o), append(b, t)
			continue
		}
		a = append(a, line{t.topic, t.detail, ourStatus})
		b = append(b, line{t.topic, t.detail, status})
		walkFields("", parseJSON(ourText), parseJSON(text), strings.Contains(t.detail, "columns="), func(path, our, their string) {
			a, b = append(a, line{"field " + path, "of " + t.question(), our}),
				append(b, line{"field " + path, "of " + t.question(), their})
		})
	}
	n := min(len(ours), len(theirs))
	return append(a, ours[n:]...), append(b, theirs[n:]...)
}

// missing stands for a field that an answer lacks.
const missing = "(missing)"

func walkFields(path string, ours, theirs any, exact bool, leaf func(path, ours, theirs string)) {
	ourList, _ := ours.([]any)
	ourFields, _ := ours.(jsonObject)
	if elements, _ := theirs.([]any); len(elements) > 0 && len(elements) == len(ourList) {
		for i := range elements {
			walkFields(path, ourList[i], elements[i], exact, leaf)
		}
		return
	}
	fields, _ := theirs.(jsonObject)
	if fields == nil || ourFields == nil {
		leaf(path, jsonText(ours), jsonText(theirs))
		return
	}
	names := slices.Collect(maps.Keys(fields))
	if exact || tables.MatchString(path[strings.LastIndex(path, ".")+1:]) {
		names, exact = slices.AppendSeq(names, maps.Keys(ourFields)), true
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		walkFields(path+"."+name, fieldOf(ourFields, name), fieldOf(fields, name), exact, leaf)
	}
}

func fieldOf(o jsonObject, name string) any {
	if v, ok := o[name]; ok {
		return v
	}
	return missing
}
