package rabbitconf

import (
	"cmp"
	"net"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
)

const (
	inLDAP      = "in the global parameter ldap"
	dnPattern   = "auth_ldap.user_dn_pattern"
	bindPattern = "auth_ldap.user_bind_pattern"
)

// ldap translates auth_ldap.* to node settings, and returns the rules.
func (t *Translation) ldap(use backends) object {
	t.ldapServers()
	t.ldapAccount()
	rules := object{}
	for _, name := range []string{"user_dn_pattern", "dn_lookup_base", "dn_lookup_attribute", "group_lookup_base"} {
		if value, _ := t.take("auth_ldap."+name, name+" "+inLDAP); value != "" && value != "none" {
			rules[name] = value
		}
	}
	if rules["dn_lookup_attribute"] == nil {
		delete(rules, "dn_lookup_base") // RabbitMQ then uses it for groups only
		if base := t.values["auth_ldap.dn_lookup_base"]; rules["group_lookup_base"] == nil && base != "" && base != "none" {
			rules["group_lookup_base"] = base
		}
	}
	if use.local {
		t.ldapForPasswords(rules)
	} else {
		t.ldapForPermissions(rules)
	}
	if ms, err := strconv.Atoi(t.values["auth_cache.cache_ttl"]); err == nil && use.cached == "ldap" {
		rules["cache_seconds"] = ms / 1000
		t.Lines["auth_cache.cache_ttl"] = "cache_seconds " + inLDAP
	}
	for _, name := range []string{"timeout", "idle_timeout", "connection_pool_size"} {
		t.take("auth_ldap."+name, nothingToSet+": each lookup has its own connection, and waits 2 s for an answer")
	}
	t.take("auth_ldap.log", nothingToSet+": understudy auth explain shows each step of a login")
	return rules
}

// ldapForPasswords completes the rules for a directory that checks only passwords.
func (t *Translation) ldapForPasswords(rules object) {
	rules["authorization"] = ldap.ByLocal
	delete(rules, "group_lookup_base")
	t.dismiss("auth_ldap.queries.", nothingToSet+": local users have the permissions")
	pattern, _ := t.take(bindPattern, "user_dn_pattern "+inLDAP+", unless the user is searched for")
	searchesFirst := t.values["auth_ldap.dn_lookup_bind.user_dn"] != "" || t.values["auth_ldap.dn_lookup_bind"] == "anon"
	if searchesFirst && rules["dn_lookup_attribute"] != nil {
		t.ldapDomainNames(rules, dnPattern)
		return
	}
	delete(rules, "dn_lookup_base") // RabbitMQ searches after the bind, for a DN that only queries need
	delete(rules, "dn_lookup_attribute")
	if pattern != "" && pattern != "none" {
		rules["user_dn_pattern"] = pattern
		t.ldapDomainNames(rules, bindPattern)
		return
	}
	if rules["user_dn_pattern"] == nil {
		rules["user_dn_pattern"] = ldap.Placeholder
	}
	t.ldapDomainNames(rules, dnPattern)
}

// ldapDomainNames translates the variables for names of the form DOMAIN\USER in the key that has
// become user_dn_pattern.
func (t *Translation) ldapDomainNames(rules object, key string) {
	attribute, _ := rules["dn_lookup_attribute"].(string)
	switch pattern := t.values[key]; {
	case !strings.Contains(pattern, "${ad_"):
	case pattern == `${ad_domain}\${ad_user}` && attribute == "", pattern == "${ad_user}" && strings.EqualFold(attribute, ldap.AccountName):
		rules["user_dn_pattern"] = ldap.Placeholder
	default:
		t.block(key, `a pattern cannot split DOMAIN\USER: set user_dn_pattern to ${username} `+inLDAP+
			`. Active Directory accepts such names in a bind, and a search with dn_lookup_attribute sAMAccountName finds them`)
	}
}

// ldapForPermissions completes the rules for a directory whose groups give the permissions.
func (t *Translation) ldapForPermissions(rules object) {
	rules["groups"] = object{}
	t.take(bindPattern, nothingToSet+": the user binds with the DN of the entry")
	t.ldapDomainNames(rules, dnPattern)
	for _, key := range t.keys("auth_ldap.queries.") {
		t.block(key, `queries are not run: map groups to scopes `+inLDAP+
			`, such as "groups": {"cn=ops,dc=example,dc=org": ["tag:monitoring", "read:*/*"]}`)
	}
	const noAccount = "auth_ldap names no account for searches"
	switch {
	case t.Settings["ldap-bind-dn"] != "":
	case ldap.IsLogonAttribute(t.values["auth_ldap.dn_lookup_attribute"]):
		t.Blockers = append(t.Blockers, Finding{noAccount,
			"searches never run as the user, and Active Directory refuses anonymous ones: set ldap-bind-dn and ldap-bind-password-file"})
	default:
		t.Differences = append(t.Differences, Finding{noAccount,
			"searches never run as the user: set ldap-bind-dn and ldap-bind-password-file, unless the directory allows anonymous searches"})
	}
}

func (t *Translation) ldapServers() {
	const where = "part of the setting ldap-servers"
	port, _ := t.take("auth_ldap.port", where)
	ssl, _ := t.take("auth_ldap.use_ssl", where)
	startTLS, _ := t.take("auth_ldap.use_starttls", where+": ldap:// uses StartTLS")
	scheme := "ldap://"
	if ssl == "true" {
		scheme = "ldaps://"
	}
	var urls []string
	for _, key := range t.keys("auth_ldap.servers.") {
		host, _ := t.take(key, where)
		urls = append(urls, scheme+net.JoinHostPort(host, cmp.Or(port, "389")))
	}
	t.take("auth_ldap.servers", nothingToSet)
	if len(urls) == 0 {
		t.Blockers = append(t.Blockers, Finding{"auth_ldap.servers is not set", "set ldap-servers on every node"})
	} else if t.Settings["ldap-servers"] = strings.Join(urls, ","); ssl != "true" && startTLS != "true" {
		t.Differences = append(t.Differences,
			Finding{
				"auth_ldap connects without TLS", "StartTLS or ldaps:// is required, except on loopback: check that the servers offer one",
			})
	}
	for theirs, ours := range map[string]string{"cacertfile": "ldap-tls-ca", "certfile": "ldap-tls-cert", "keyfile": "ldap-tls-key"} {
		if path, set := t.take("auth_ldap.ssl_options."+theirs, "the setting "+ours); set {
			t.Settings[ours] = path
		}
	}
	if _, set := t.values["auth_ldap.ssl_options.password"]; set {
		t.block("auth_ldap.ssl_options.password", "store the key of ldap-tls-key without a password")
	}
	t.tlsOptions("auth_ldap.ssl_options")
}

// tlsOptions goes through the remaining Erlang TLS options with a key prefix, and reports those
// that make RabbitMQ behave differently from Understudy.
func (t *Translation) tlsOptions(prefix string) {
	for _, key := range t.keys(prefix) {
		switch value := t.values[key]; strings.TrimPrefix(key, prefix) {
		case ".verify", ".peer_verification":
			t.onlyIf(key, value == "verify_none", "the server's certificate and name are always verified: name its CA")
		case ".crl_check":
			t.onlyIf(key, value != "false", "revocation lists are not checked")
		case ".sni":
			t.onlyIf(key, value != "none" && t.Lines[key] == "", "the certificate must name the host of the server's URL")
		case ".cert", ".psk_identity", ".key.RSAPrivateKey", ".key.DSAPrivateKey", ".key.PrivateKeyInfo":
			t.block(key, "a client certificate and its key must be PEM files")
		}
	}
	t.dismiss(prefix, nothingToSet+": TLS 1.2 or later, with the server's name verified")
}

// ldapAccount translates RabbitMQ's two accounts, for finding users and for queries, to the one
// here.
func (t *Translation) ldapAccount() {
	for _, prefix := range []string{"auth_ldap.dn_lookup_bind", "auth_ldap.other_bind"} {
		t.take(prefix, nothingToSet+": searches run as ldap-bind-dn, or anonymously")
		dn, set := t.take(prefix+".user_dn", "the setting ldap-bind-dn")
		t.take(prefix+".password", "the content of ldap-bind-password-file")
		if first := t.Settings["ldap-bind-dn"]; set && first == "" {
			t.Settings["ldap-bind-dn"], t.Settings["ldap-bind-password-file"] = dn, "/etc/understudy/ldap-password"
			t.Differences = append(t.Differences,
				Finding{prefix + ".password", "write it to the file of ldap-bind-password-file on every node"})
		} else if set && first != dn {
			t.differ(prefix+".user_dn", "ldap-bind-dn is the only account: let it read users and groups")
		}
	}
}
