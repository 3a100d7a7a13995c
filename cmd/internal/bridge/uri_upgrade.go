package bridge

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// CurrentValue returns the parameter's value as it must be written today to keep its meaning.
// Before version 0.3.0, a shovel's URI without a vhost meant the shovel's own vhost, an AMQP 1.0
// URI without a user logged in as guest, and most options were ignored.
func (b *Bridge) CurrentValue() string {
	if b.Revision != 0 || (b.Component != ComponentShovel && b.Component != ComponentUpstream) {
		return b.Value
	}
	var values map[string]any
	d := json.NewDecoder(strings.NewReader(b.Value))
	d.UseNumber()
	if d.Decode(&values) != nil {
		return b.Value
	}
	changed := false
	for key, protocol := range map[string]any{"src-uri": values["src-protocol"], "dest-uri": values["dest-protocol"], "uri": amqp091} {
		upgrade := func(v any) any {
			old, _ := v.(string)
			name, _ := protocol.(string)
			if current := b.upgradeURI(old, name); current != old {
				changed = true
				return current
			}
			return v
		}
		switch v := values[key].(type) {
		case string:
			values[key] = upgrade(v)
		case []any:
			for i := range v {
				v[i] = upgrade(v[i])
			}
		}
	}
	if !changed {
		return b.Value
	}
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(values) // they were decoded from JSON
	return strings.TrimSpace(text.String())
}

// upgradeURI returns the URI that means today what old meant before version 0.3.0.
func (b *Bridge) upgradeURI(old, protocol string) string {
	u, err := url.Parse(old)
	if err != nil {
		return old
	}
	p, err := placeOf(u)
	if err != nil {
		return old
	}
	before := *u
	if b.Component == ComponentShovel && p.vhost == "" && b.Vhost != defaultVhost && (p.here() || protocol != amqp10) {
		u.Path, u.RawPath = "/"+b.Vhost, "/"+url.PathEscape(b.Vhost)
	}
	kept := p.honouredOptions(u.Query(), protocol)
	if all, err := url.ParseQuery(u.RawQuery); err != nil || !maps.EqualFunc(all, kept, slices.Equal) {
		u.RawQuery = kept.Encode()
	}
	if protocol == amqp10 && p.user == nil && !p.here() && !kept.Has("sasl") {
		u.User = url.UserPassword(guest, guest)
	}
	if *u == before {
		return old
	}
	if u.Host == "" && u.User == nil && u.Path == "" { // String would drop the slashes
		return strings.Replace(u.String(), ":", "://", 1)
	}
	return u.String()
}

// honouredOptions returns the options of an old URI that are valid today, without those that were
// ignored then and would now change the destination or the login.
func (p place) honouredOptions(old url.Values, protocol string) url.Values {
	kept := url.Values{}
	for name, values := range old {
		value := values[0]
		switch {
		case name == "hostname", name == "container_id", name == "keyfile" && old.Get("certfile") == "",
			name == "sasl" && value != "anonymous" && value != "none", name == "verify" && value != "verify_none" && value != "verify_peer":
			continue
		case name == "auth_mechanism":
			at := slices.IndexFunc(values, func(m string) bool { return strings.EqualFold(m, mechanismExternal) })
			if at < 0 {
				continue
			}
			value = values[at]
		}
		if p.setOption(name, []string{value}, protocol) == nil {
			kept.Set(name, value)
		}
	}
	return kept
}
