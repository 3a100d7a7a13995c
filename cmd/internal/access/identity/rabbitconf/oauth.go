package rabbitconf

import (
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/internal/textfile"
)

const (
	inOAuth = "in the global parameter oauth2"
	// pemBytesMax bounds a file whose content goes into the parameter.
	pemBytesMax = 32 << 10
)

// oauth2 translates auth_oauth2.* and management.oauth_*, and returns the rules.
func (t *Translation) oauth2() object {
	const root = "auth_oauth2."
	rules := object{}
	t.texts(rules, root, "resource_server_id", "default_oauth_provider")
	t.provider(rules, root)
	t.resourceServer(rules, root)
	providers, servers := object{}, object{}
	for _, name := range t.names(root + "oauth_providers.") {
		p := object{}
		t.provider(p, root+"oauth_providers."+name+".")
		t.issuer(p, root+"oauth_providers."+name+".issuer")
		providers[unescaped(name)] = p
	}
	for _, name := range t.names(root + "resource_servers.") {
		s := object{"id": unescaped(name)}
		prefix := root + "resource_servers." + name + "."
		t.texts(s, prefix, "id", "oauth_provider_id")
		t.resourceServer(s, prefix)
		servers[s["id"].(string)] = s
	}
	put(rules, "oauth_providers", providers)
	put(rules, "resource_servers", servers)
	t.signIn(rules, servers)
	issuerKey := root + "issuer"
	for _, key := range t.keys("management.") {
		if t.Lines[key] == "issuer "+inOAuth {
			issuerKey = key
		}
	}
	t.issuer(rules, issuerKey)
	t.stricterTokenChecks()
	return rules
}

func put[T object | []any](in object, key string, value T) {
	if len(value) > 0 {
		in[key] = value
	}
}

// texts copies the string settings that have the same name in rabbitmq.conf and in the parameter
// oauth2.
func (t *Translation) texts(to object, prefix string, names ...string) {
	for _, name := range names {
		if value, set := t.take(prefix+name, name+" "+inOAuth); set {
			to[name] = value
		}
	}
}

// list returns the values of the keys NAME.1, NAME.2 and so on.
func (t *Translation) list(prefix, name string) (values []any) {
	for _, key := range t.keys(prefix + name + ".") {
		value, _ := t.take(key, name+" "+inOAuth)
		values = append(values, value)
	}
	return values
}

// table returns the values of the keys NAME.KEY by KEY.
func (t *Translation) table(prefix, name string) object {
	values := object{}
	for _, key := range t.keys(prefix + name + ".") {
		values[unescaped(key[len(prefix+name)+1:])], _ = t.take(key, strings.TrimPrefix(name, "oauth_")+" "+inOAuth)
	}
	return values
}

func (t *Translation) provider(to object, prefix string) {
	if url, set := t.take(prefix+"jwks_url", "jwks_uri "+inOAuth); set {
		to["jwks_uri"] = url
	}
	t.texts(to, prefix, "issuer", "jwks_uri", "default_key", "discovery_endpoint_path",
		"token_endpoint", "authorization_endpoint", "end_session_endpoint")
	put(to, "algorithms", t.list(prefix, "algorithms"))
	put(to, "discovery_endpoint_params", t.table(prefix, "discovery_endpoint_params"))
	keys := object{}
	for _, key := range t.keys(prefix + "signing_keys.") {
		keys[unescaped(strings.TrimPrefix(key, prefix+"signing_keys."))] = t.content(key, "signing_keys")
	}
	put(to, "signing_keys", keys)
	if _, set := t.values[prefix+"https.cacertfile"]; set {
		to["https"] = object{"ca_certificates": t.content(prefix+"https.cacertfile", "https.ca_certificates")}
	}
	t.tlsOptions(prefix + "https")
}

// content returns the PEM text of the file that a key names, or a placeholder.
func (t *Translation) content(key, name string) string {
	path, _ := t.take(key, "the file's content as "+name+" "+inOAuth)
	text, err := readPublic(path)
	if err != nil {
		t.block(key, fmt.Sprintf("%v: put its content in %s %s", err, name, inOAuth))
		return "CONTENT OF " + path
	}
	return text
}

// readPublic returns the certificates and public keys of a PEM file, and nothing else of it.
func readPublic(path string) (text string, err error) {
	if info, err := os.Stat(path); err != nil {
		return "", errors.New("the file cannot be read here")
	} else if !info.Mode().IsRegular() || info.Size() > pemBytesMax {
		return "", fmt.Errorf("it is not a regular file of at most %d bytes", pemBytesMax)
	}
	rest, err := textfile.ReadPEM(path)
	if err != nil {
		return "", errors.New("the file cannot be read here")
	}
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" || strings.HasSuffix(block.Type, "PUBLIC KEY") {
			text += string(pem.EncodeToMemory(block))
		}
	}
	if text == "" {
		return "", errors.New("the file has no PEM certificate or public key")
	}
	return text, nil
}

func (t *Translation) resourceServer(to object, prefix string) {
	t.texts(to, prefix, "scope_prefix", "additional_scopes_key", "scope_pattern_syntax")
	for _, name := range []string{"verify_aud", "require_exp"} {
		if value, set := t.take(prefix+name, name+" "+inOAuth); set {
			to[name] = value != "false"
		}
	}
	put(to, "preferred_username_claims", t.list(prefix, "preferred_username_claims"))
	aliases := object{}
	where := "scope_aliases " + inOAuth
	for _, name := range t.names(prefix + "scope_aliases.") {
		key := prefix + "scope_aliases." + name
		if scopes, set := t.take(key, where); set {
			aliases[unescaped(name)] = scopes
		} else if t.values[key+".alias"] != "" && t.values[key+".scope"] != "" {
			alias, _ := t.take(key+".alias", where)
			aliases[alias], _ = t.take(key+".scope", where)
		}
	}
	put(to, "scope_aliases", aliases)
	if key := prefix + "resource_server_type"; t.values[key] != "" {
		t.block(key, "rich authorization requests are not supported: have the provider put the permissions in scopes")
	}
}

// signIn translates the OAuth 2 settings of RabbitMQ's management plugin. As in RabbitMQ, the web
// UI offers a sign-in for every resource server that has a client id, and each inherits the common
// settings.
func (t *Translation) signIn(rules, servers object) {
	const root, each = "management.", "management.oauth_resource_servers."
	if enabled, _ := t.take(root+"oauth_enabled", "sign_in "+inOAuth); enabled != "true" {
		t.dismiss(root+"oauth_", "not used: management.oauth_enabled is not true")
		return
	}
	ids := slices.Sorted(maps.Keys(servers))
	if id, _ := rules["resource_server_id"].(string); id != "" && servers[id] == nil {
		ids = slices.Insert(ids, 0, id)
	}
	prefixes := map[string]string{}
	for _, name := range t.names(each) {
		id, set := t.take(each+name+".id", "resource_server_id of sign_in "+inOAuth)
		if set && !slices.Contains(ids, id) {
			t.differ(each+name+".id", "auth_oauth2 has no such resource server, so it is not offered")
		}
		prefixes[cmp.Or(id, unescaped(name))] = each + name + "."
	}
	var clients []any
	for _, id := range ids {
		client := object{"resource_server_id": id}
		t.client(client, rules, root)
		if prefix := prefixes[id]; prefix != "" {
			t.texts(client, prefix, "label")
			t.client(client, rules, prefix)
			if t.values[prefix+"disabled"] == "true" {
				delete(client, "client_id")
			}
			t.take(prefix+"disabled", "sign_in "+inOAuth+" lists the enabled ones")
		}
		if client["client_id"] != nil {
			clients = append(clients, client)
		}
	}
	put(rules, "sign_in", clients)
	if len(clients) > 0 {
		t.differ(root+"oauth_enabled", "sign_in "+inOAuth+"; register the redirect URI https://HOST:15672/api/signed-in with the provider")
	}
}

func (t *Translation) client(to, rules object, prefix string) {
	for _, name := range []string{"client_id", "client_secret", "scopes"} {
		if value, set := t.take(prefix+"oauth_"+name, name+" of sign_in "+inOAuth); set {
			to[name] = value
		}
	}
	for _, name := range []string{"authorization_endpoint_params", "token_endpoint_params"} {
		put(to, name, t.table(prefix, "oauth_"+name))
	}
	issuer, _ := rules["issuer"].(string)
	if url, set := t.values[prefix+"oauth_provider_url"]; set && issuer == "" && rules["oauth_providers"] == nil {
		rules["issuer"] = url
		issuer = url
		t.Lines[prefix+"oauth_provider_url"] = "issuer " + inOAuth
	}
	issuer = strings.TrimSuffix(issuer, "/")
	for _, x := range []struct{ name, supported, here string }{
		{"oauth_provider_url", issuer, "the web UI signs in at the issuer of the resource server"},
		{"oauth_metadata_url", issuer + "/.well-known/openid-configuration",
			"the web UI uses the issuer's discovery_endpoint_path and discovery_endpoint_params"},
		{"oauth_response_type", "code", "the web UI always uses the authorization code flow"},
		{"oauth_initiated_logon_type", "sp_initiated", "a sign-in cannot start at the provider: link to the web UI instead"},
	} {
		if value, set := t.values[prefix+x.name]; set && t.Lines[prefix+x.name] == "" {
			t.onlyIf(prefix+x.name, strings.TrimSuffix(value, "/") != x.supported, x.here)
		}
	}
}
