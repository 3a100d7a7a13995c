package config

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
)

func (c *Config) bindAuth(f *pflag.FlagSet) {
	f.StringVar(&c.AuthBackends, "auth-backends", c.AuthBackends,
		"login backends that may admit users, in the order in which to try them: local (or internal), oauth2, ldap, http (default: oauth2,local,ldap,http, as far as they are configured)")
	f.StringVar(&c.AuthHTTPUserPath, "auth-http-user-path", c.AuthHTTPUserPath,
		"URL at which an HTTP authentication service checks passwords")
	f.StringVar(&c.AuthHTTPVhostPath, "auth-http-vhost-path", c.AuthHTTPVhostPath,
		"URL at which the authentication service checks access to vhosts")
	f.StringVar(&c.AuthHTTPResourcePath, "auth-http-resource-path", c.AuthHTTPResourcePath,
		"URL at which the authentication service checks access to queues and exchanges")
	f.StringVar(&c.AuthHTTPTopicPath, "auth-http-topic-path", c.AuthHTTPTopicPath,
		"URL at which the authentication service checks routing keys; without it, its users cannot use topic exchanges")
	f.StringVar(&c.AuthHTTPMethod, "auth-http-method", c.AuthHTTPMethod,
		"method of requests to the authentication service: post, or get, which puts passwords into URLs and is the default with RabbitMQ's configuration")
	f.Float64Var(&c.AuthHTTPRequestTimeout, "auth-http-request-timeout", c.AuthHTTPRequestTimeout,
		"time limit for a request to the authentication service, in seconds or as a duration such as 500ms")
	f.Float64Var(&c.AuthHTTPConnectionTimeout, "auth-http-connection-timeout", c.AuthHTTPConnectionTimeout,
		"time limit for connecting to the authentication service; 0 for that of the request")
	f.StringVar(&c.AuthHTTPTLSCA, "auth-http-tls-ca", c.AuthHTTPTLSCA,
		"CA that verifies the authentication service (PEM; default: the system's CAs)")
	f.StringVar(&c.AuthHTTPTLSCert, "auth-http-tls-cert", c.AuthHTTPTLSCert,
		"client certificate for the authentication service (PEM; reloaded when it changes)")
	f.StringVar(&c.AuthHTTPTLSKey, "auth-http-tls-key", c.AuthHTTPTLSKey,
		"private key of --auth-http-tls-cert (PEM)")
	f.StringVar(&c.AuthHTTPTLSServerName, "auth-http-tls-server-name", c.AuthHTTPTLSServerName,
		"name in the authentication service's certificate (default: the URL's host)")
	f.Float64Var(&c.AuthCacheSeconds, "auth-cache-seconds", c.AuthCacheSeconds,
		"time for which a node caches the authentication service's approvals; 0 for no cache")
	f.BoolVar(&c.AuthCacheRefusals, "auth-cache-refusals", c.AuthCacheRefusals,
		"also cache the authentication service's denials")
}

// canonicalBackend accepts RabbitMQ's names of the login backends too.
func canonicalBackend(text, _ string) string {
	name := strings.TrimPrefix(strings.ToLower(text), "rabbit_auth_backend_")
	if name == "cache" || slices.Contains(identity.DefaultOrder(), name) {
		return name
	}
	return cmp.Or(map[string]string{"internal": identity.LocalName, "oauth": identity.OAuthName}[name], text)
}

// AuthOrder returns the login backends that may admit users, in order.
func (c Config) AuthOrder() []string {
	if c.AuthBackends == "" {
		return identity.DefaultOrder()
	}
	return list(c.AuthBackends)
}

// AuthHTTP returns the settings for an HTTP authentication service, and whether the node uses one.
func (c Config) AuthHTTP() (s httpauth.Settings, used bool) {
	duration := func(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }
	return httpauth.Settings{
		UserURL:        c.AuthHTTPUserPath,
		VhostURL:       c.AuthHTTPVhostPath,
		ResourceURL:    c.AuthHTTPResourcePath,
		TopicURL:       c.AuthHTTPTopicPath,
		Post:           c.AuthHTTPMethod == "post",
		Timeout:        duration(c.AuthHTTPRequestTimeout),
		ConnectTimeout: duration(c.AuthHTTPConnectionTimeout),
		TLS:            certs.Files{CA: c.AuthHTTPTLSCA, Cert: c.AuthHTTPTLSCert, Key: c.AuthHTTPTLSKey},
		ServerName:     c.AuthHTTPTLSServerName,
		CacheLifetime:  duration(c.AuthCacheSeconds),
		CacheRefusals:  c.AuthCacheRefusals,
	}, c.AuthHTTPUserPath != "" && slices.Contains(c.AuthOrder(), httpauth.Name)
}

func (c Config) checkAuthBackends(f *Faults) {
	order := c.AuthOrder()
	if len(order) == 0 {
		f.add("auth-backends", "names no backend")
	}
	for i, name := range order {
		switch {
		case name == "cache":
			f.add("auth-backends", "cache is no backend here: name the cached backend, and set --auth-cache-seconds")
		case strings.ContainsAny(name, "+/:={"):
			f.add("auth-backends", "%q: separate backends for authentication and authorization are not supported: name one for both", name)
		case !slices.Contains(identity.DefaultOrder(), name):
			f.add("auth-backends", "%q is none of local, oauth2, ldap and http", name)
		case slices.Contains(order[:i], name):
			f.add("auth-backends", "names %s twice", name)
		}
	}
}

func (c Config) checkAuthHTTP(f *Faults) {
	wanted := slices.Contains(list(c.AuthBackends), httpauth.Name) ||
		(c.AuthBackends == "" && c.AuthHTTPUserPath+c.AuthHTTPVhostPath+c.AuthHTTPResourcePath+c.AuthHTTPTopicPath != "")
	checkPath := func(key, url string, required bool) {
		if url == "" && required {
			f.add(key, "is required for an HTTP authentication service")
		} else if err := httpauth.CheckURL(url); url != "" && err != nil {
			f.add(key, "%v", err)
		}
	}
	checkPath("auth-http-user-path", c.AuthHTTPUserPath, wanted)
	checkPath("auth-http-vhost-path", c.AuthHTTPVhostPath, wanted)
	checkPath("auth-http-resource-path", c.AuthHTTPResourcePath, wanted)
	checkPath("auth-http-topic-path", c.AuthHTTPTopicPath, false)
	if c.AuthHTTPMethod != "get" && c.AuthHTTPMethod != "post" {
		f.add("auth-http-method", "%q is neither get nor post", c.AuthHTTPMethod)
	}
	checkTime := func(key string, seconds float64, low, high time.Duration) {
		if valid := seconds >= low.Seconds() && seconds <= high.Seconds(); !valid {
			f.add(key, "must be between %.10g and %.10g seconds (RabbitMQ's values are milliseconds)", low.Seconds(), high.Seconds())
		}
	}
	checkTime("auth-http-request-timeout", c.AuthHTTPRequestTimeout, time.Millisecond, 10*time.Minute)
	checkTime("auth-http-connection-timeout", c.AuthHTTPConnectionTimeout, 0, 10*time.Minute)
	checkTime("auth-cache-seconds", c.AuthCacheSeconds, 0, 365*24*time.Hour)
	if (c.AuthHTTPTLSCert == "") != (c.AuthHTTPTLSKey == "") {
		f.add("auth-http-tls-cert", "must be set together with --auth-http-tls-key")
	}
}
