package rabbitfile

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
)

var (
	protocolSection = regexp.MustCompile(`^(web_)?(mqtt|stomp)\.$`)
	listenerKey     = regexp.MustCompile(`^(mqtt\.|stomp\.)?listeners\.`)
)

const (
	classicNodes  = "cluster_formation.classic_config.nodes"
	peerInterface = "distribution.listener.interface"
)

// positional has the names of the items of tuples and lists that have a fixed length.
var positional = map[string][]string{
	"default_permissions":       {"configure", "write", "read"},
	"auth_backends.":            {"authn", "authz"},
	"auth_cache.cached_backend": {"authn", "authz"},
	"auth_ldap.dn_lookup_bind":  {"user_dn", "password"},
	"auth_ldap.other_bind":      {"user_dn", "password"},
}

// plainForm has the suffix that a limit's key gets if its term is a plain value.
var plainForm = map[string]string{"vm_memory_high_watermark": ".relative", "disk_free_limit": ".absolute"}

// terms parses advanced.config or rabbitmq.config.
func (r *reader) terms(path, text string) {
	f := flattener{r.entries, func(line int) string { return lineOf(path, line) }}
	for _, application := range r.list(path, text) {
		if !application.isPair() || application.items[1].kind != list {
			r.fail(f.origin(application.line), "expected {APPLICATION, [SETTINGS]}, such as {rabbit, [{heartbeat, 60}]}")
			continue
		}
		for _, s := range application.items[1].items {
			if s.isPair() {
				f.set(application.items[0].text, s.items[0].text, s.items[1])
			} else {
				r.fail(f.origin(s.line), "expected {KEY, VALUE}, such as {heartbeat, 60}")
			}
		}
	}
}

// flattener stores Erlang terms as keys of rabbitmq.conf.
type flattener struct {
	entries Entries
	origin  func(line int) string
}

// set stores one setting of an application. It replaces all earlier parts of that setting.
func (f flattener) set(application, name string, value term) {
	prefix, known := sections[application]
	if plugin, ok := strings.CutPrefix(application, "rabbitmq_"); ok && !known {
		prefix = plugin + "."
	} else if !known {
		prefix = Erlang + application + "."
	}
	key := cmp.Or(renamed[prefix+name], prefix+name)
	if protocolSection.MatchString(prefix) {
		key = prefix + cmp.Or(renamedForProtocols[name], renamed[name], name)
	}
	if strings.HasPrefix(key, Erlang) {
		f.put(key, "", value)
		return
	}
	f.entries.remove(key)
	delete(f.entries, newerNames[key])
	f.flatten(key, value)
}

func (f flattener) put(key, value string, t term) {
	f.entries[key] = Entry{Key: key, Value: value, Origin: f.origin(t.line), Term: true}
}

func (f flattener) flatten(key string, t term) {
	key = cmp.Or(renamed[key], key)
	switch names := positional[strings.TrimRight(key, "0123456789")]; {
	case t.kind == scalar:
		f.put(key+plainForm[key], t.text, t)
	case len(t.items) == 0 && key == "prometheus.tcp":
		f.put(key+".listener", "none", t)
	case len(t.items) == 0:
		f.put(key, "none", t)
	case t.isPair() && t.items[0].text == "encrypted":
		f.put(key, Encrypted, t)
	case t.isPair() && t.items[0].text == "rabbit_logger_json_fmt":
		f.put(key, "json", t)
	case len(names) == len(t.items):
		for i, name := range names {
			f.flatten(key+"."+name, t.items[i])
		}
	case key == "loopback_users" || key == "default_user_tags":
		for _, name := range t.items {
			f.put(key+"."+name.text, "true", name)
		}
	case key == classicNodes && t.kind == tuple:
		f.flatten(key, t.items[0])
	case strings.HasPrefix(key, "auth_ldap.queries.") || key == "shovel.shovels":
		f.put(key, "...", t) // reported once, not for each part
	case strings.HasSuffix(key, ".ip") || key == peerInterface:
		f.put(key, hostOf(t), t)
	case listenerKey.MatchString(key) && t.kind == tuple && len(t.items) > 1:
		f.put(key, hostOf(t.items[0])+":"+t.items[1].text, t)
	case t.isPair():
		f.flatten(key+"."+t.items[0].text, t.items[1])
	default:
		f.flattenItems(key, t.items)
	}
}

// flattenItems stores the pairs of a list under their names, and other items under numbers.
func (f flattener) flattenItems(key string, items []term) {
	numbered := key == "auth_backends" || listenerKey.MatchString(key)
	for i, item := range items {
		if item.isPair() && !numbered {
			f.flatten(key+"."+item.items[0].text, item.items[1])
		} else {
			f.flatten(key+"."+strconv.Itoa(i+1), item)
		}
	}
}

// hostOf returns an address that is a string, or a tuple such as {127,0,0,1}.
func hostOf(t term) string {
	var decimal, hex []string
	for _, item := range t.items {
		decimal = append(decimal, item.text)
		if n, err := strconv.ParseUint(item.text, 10, 16); err == nil {
			item.text = strconv.FormatUint(n, 16)
		}
		hex = append(hex, strings.TrimPrefix(item.text, "16#"))
	}
	if len(hex) == 8 {
		return strings.Join(hex, ":")
	}
	return t.text + strings.Join(decimal, ".")
}
