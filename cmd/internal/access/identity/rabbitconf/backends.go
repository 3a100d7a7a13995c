package rabbitconf

import (
	"cmp"
	"slices"
	"strings"
)

// usage says whether auth_backends uses a backend.
type usage int

const (
	unknown usage = iota // the configuration has no auth_backends
	unused
	used
	untranslatable
)

// backends records which login backends RabbitMQ's setting auth_backends enables.
type backends struct {
	ldap, oauth2, http usage
	order              []string // the backends that are used, by Understudy's names
	local              bool     // LDAP checks the passwords, and local users have the permissions
	cached             string   // the backend that is behind the cache
}

func backendName(text string) string {
	if name := strings.TrimPrefix(text, "rabbit_auth_backend_"); name != "oauth" {
		return name
	}
	return "oauth2"
}

// pair returns the backends that authenticate and authorize for one entry of auth_backends.
func (t *Translation) pair(key string) (authn, authz string) {
	both := t.values[key]
	authn = cmp.Or(t.values[key+".authn"], both, t.values[key+".authz"])
	return backendName(authn), backendName(cmp.Or(t.values[key+".authz"], both, authn))
}

func (t *Translation) backends() (b backends) {
	defer t.dismiss("auth_cache.", nothingToSet+": LDAP logins are always cached")
	entries := t.names("auth_backends.")
	if len(entries) == 0 {
		return b
	}
	b.ldap = unused
	b.oauth2 = unused
	b.http = unused
	for _, entry := range entries {
		key := "auth_backends." + entry
		authn, authz := t.pair(key)
		cachedN, cachedZ := t.pair("auth_cache.cached_backend")
		if authn == "cache" {
			authn = cmp.Or(cachedN, "internal")
			b.cached = authn
		}
		if authz == "cache" {
			authz = cmp.Or(cachedZ, "internal")
		}
		var keys []string
		for _, k := range []string{key, key + ".authn", key + ".authz"} {
			if _, set := t.take(k, "part of the setting auth-backends"); set {
				keys = append(keys, k)
			}
		}
		name := strings.Replace(authn, "internal", "local", 1)
		if len(keys) > 0 && t.backend(&b, keys[len(keys)-1], authn, authz) && !slices.Contains(b.order, name) {
			b.order = append(b.order, name)
		}
	}
	if len(b.order) > 0 {
		t.Settings["auth-backends"] = strings.Join(b.order, ",")
	}
	return b
}

// backend records one entry of auth_backends in b, and reports whether the entry has an equivalent.
func (t *Translation) backend(b *backends, key, authn, authz string) bool {
	switch {
	case authn == "internal" && authz == "internal":
	case authn == "http" && authz == "http":
		b.http = used
	case authn == "oauth2" && authz == "oauth2":
		b.oauth2 = used
	case authn == "ldap" && (authz == "ldap" || authz == "internal"):
		if b.ldap == used {
			t.block(key, "LDAP users get their permissions either from groups or from local users: only the first entry for LDAP is carried over")
			break
		}
		if b.ldap, b.local = used, authz == "internal"; b.local {
			t.differ(key, `"authorization": "local" in the parameter ldap; the directory checks only local users without a password, so clear theirs`)
		}
	default:
		if (authn == "ldap" || authz == "ldap") && b.ldap == unused {
			b.ldap = untranslatable
		}
		if (authn == "oauth2" || authz == "oauth2") && b.oauth2 == unused {
			b.oauth2 = untranslatable
		}
		if authn != authz {
			authn += " with permissions from " + authz
		}
		t.block(key, "there is no equivalent of the backend "+authn+": use local users, OAuth 2, LDAP or HTTP")
		return false
	}
	return true
}
