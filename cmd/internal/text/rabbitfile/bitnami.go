package rabbitfile

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

// Bitnami's image writes RabbitMQ's files from variables of its own. Their names below omit the
// prefix RABBITMQ_.

// BitnamiPassword is the password that Bitnami's image sets if no variable has one.
const BitnamiPassword = "bitnami"

// bitnamiOnly matches the variables that show that a deployment was written for Bitnami's image.
var bitnamiOnly = regexp.MustCompile(`^(BITNAMI_DEBUG|RABBITMQ_(ERL_COOKIE(_FILE)?|CLUSTER_NODE_NAME|SECURE_PASSWORD|FORCE_BOOT|` +
	`MANAGEMENT_ALLOW_WEB_ACCESS|(NODE|MANAGEMENT|MANAGER)(_SSL)?_PORT_NUMBER|DISK_FREE_(ABSOLUTE|RELATIVE)_LIMIT|ENABLE_LDAP))=|` +
	`^RABBITMQ_NODE_TYPE=(stats|queue-disc|queue-ram)$|^RABBITMQ_LOAD_DEFINITIONS=(yes|no)$`)

// bitnamiAliases has Bitnami's name for some of RabbitMQ's variables, and the newer name for some of
// its own.
var bitnamiAliases = map[string]string{
	"NODE_NAME": "NODENAME", "NODE_PORT_NUMBER": "NODE_PORT", "CONF_FILE": "CONFIG_FILE",
	"MANAGER_PORT_NUMBER": "MANAGEMENT_PORT_NUMBER", "MANAGER_BIND_IP": "MANAGEMENT_BIND_IP",
	"SSL_CACERT_FILE": "SSL_CACERTFILE", "SSL_CERT_FILE": "SSL_CERTFILE", "SSL_KEY_FILE": "SSL_KEYFILE",
}

func (r *reader) variable(name string) Entry { return r.variables[variablePrefix+name] }

// take returns a variable, which then does not become a key of its own.
func (r *reader) take(name string) Entry {
	v := r.variable(name)
	delete(r.variables, v.Key)
	return v
}

func (r *reader) hasAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return r.variable(name).Value != "" })
}

// findBitnami returns a variable that shows that the deployment was written for Bitnami's image, or
// the zero Entry. Applications often use RABBITMQ_USERNAME and RABBITMQ_PASSWORD for their own login,
// so these count only if no other variable names the user.
func (r *reader) findBitnami() Entry {
	for _, v := range r.variables.Below("") {
		if v.Value != "" && bitnamiOnly.MatchString(v.Key+"="+v.Value) {
			return v
		}
	}
	if r.hasAny("DEFAULT_USER", "DEFAULT_PASS", "USER") {
		return Entry{}
	}
	for _, name := range []string{"USERNAME", "USERNAME_FILE", "PASSWORD", "PASSWORD_FILE"} {
		if v := r.variable(name); v.Value != "" && v.Value != "guest" {
			return v
		}
	}
	return Entry{}
}

// bitnamiVariables reads the files of the login, and renames the variables that have two names. The
// variable of an unreadable file remains, and is reported later.
func (r *reader) bitnamiVariables() {
	for _, name := range []string{"USERNAME", "PASSWORD"} {
		if file := r.variable(name + "_FILE"); file.Value != "" {
			if text, err := r.ReadFile(file.Value); err == nil {
				r.variables.put(variablePrefix+name, strings.TrimRight(text, "\n"), r.take(name+"_FILE").Origin)
			}
		}
	}
	for name, usual := range bitnamiAliases {
		if r.hasAny(name) && !r.hasAny(usual) {
			v := r.take(name)
			r.variables.put(variablePrefix+usual, v.Value, v.Origin)
		}
	}
}

// bitnamiSettings adds the keys that the image would write, unless the files have them. sign is the
// origin of the image's defaults.
func (r *reader) bitnamiSettings(sign Entry) {
	r.bitnamiLogin(sign)
	r.bitnamiListeners(sign)
	r.bitnamiLimits()
	r.bitnamiLDAP()
	if isYes(r.take("LOAD_DEFINITIONS")) {
		r.fill("load_definitions", orDefault(r.take("DEFINITIONS_FILE"), "/app/load_definition.json", sign))
	}
	plugins := r.take("PLUGINS")
	for _, name := range splitList(plugins.Value) {
		r.entries.put(Plugin+name, "true", plugins.Origin)
	}
}

// fill sets a key to a variable's value, unless the key is set or the variable is empty. It reports
// whether it did.
func (r *reader) fill(key string, v Entry) bool {
	if _, set := r.entries[key]; set || v.Value == "" {
		return false
	}
	r.entries.put(key, v.Value, v.Origin)
	return true
}

func orDefault(v Entry, value string, sign Entry) Entry {
	if v.Value == "" {
		return Entry{Value: value, Origin: sign.Origin}
	}
	return v
}

func isYes(v Entry) bool {
	on, _ := units.Switch(v.Value) // the image takes any other text for no
	return on
}

func splitList(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return strings.ContainsRune(",; \t\n", c) })
}

// bitnamiLogin sets the first user. A variable that loses against another place remains, so that it
// can be compared with the login.
func (r *reader) bitnamiLogin(sign Entry) {
	if isYes(r.take("SECURE_PASSWORD")) && r.hasAny("PASSWORD") { // the image changes the password after the start
		delete(r.entries, "default_pass")
	}
	_, named := r.entries["default_user"]
	defined := isYes(r.variable("LOAD_DEFINITIONS")) && !r.hasAny("USERNAME", "PASSWORD") // the image then creates no user
	if !defined && !r.hasAny("DEFAULT_USER") && r.fill("default_user", orDefault(r.variable("USERNAME"), "user", sign)) {
		r.take("USERNAME")
	}
	public := false
	switch {
	case r.hasAny("DEFAULT_PASS", "DEFAULT_PASS_FILE"):
	case r.fill("default_pass", r.variable("PASSWORD")):
		r.take("PASSWORD")
	case !named && !defined:
		public = r.fill("default_pass", Entry{Value: BitnamiPassword, Origin: sign.Origin})
	}
	if r.fill("default_vhost", r.variable("VHOST")) {
		r.take("VHOST")
	}
	open := r.take("MANAGEMENT_ALLOW_WEB_ACCESS")
	if public && r.entries["loopback_users"].Key == "" && r.entries["loopback_users."+r.bitnamiUser()].Key == "" {
		open = orDefault(open, "false", sign)
	}
	if open.Value != "" {
		r.entries.put("loopback_users."+r.bitnamiUser(), strconv.FormatBool(!isYes(open)), open.Origin)
	}
}

func (r *reader) bitnamiUser() string {
	return cmp.Or(r.variable("DEFAULT_USER").Value, r.entries["default_user"].Value, "user")
}

func (r *reader) bitnamiListeners(sign Entry) {
	for _, name := range []string{"CACERTFILE", "CERTFILE", "KEYFILE"} {
		if v := r.variable("SSL_" + name); v.Value != "" && !r.hasAny("MANAGEMENT_SSL_"+name) {
			r.variables.put(variablePrefix+"MANAGEMENT_SSL_"+name, v.Value, v.Origin)
		}
	}
	if r.bitnamiTLS("SSL_", "ssl_options.", "verify_none", sign) && len(r.entries.Below("listeners.ssl")) == 0 {
		r.fill("listeners.ssl.default", orDefault(r.take("NODE_SSL_PORT_NUMBER"), "5671", sign))
	}
	if r.bitnamiTLS("MANAGEMENT_SSL_", "management.ssl.", "verify_peer", sign) {
		r.fill("management.ssl.port", orDefault(r.take("MANAGEMENT_SSL_PORT_NUMBER"), "15671", sign))
		r.fill("management.ssl.ip", r.take("MANAGEMENT_BIND_IP"))
		return
	}
	r.fill("management.tcp.port", r.take("MANAGEMENT_PORT_NUMBER"))
	r.fill("management.tcp.ip", r.take("MANAGEMENT_BIND_IP"))
}

// bitnamiTLS fills a section of TLS options from the variables with a prefix, and reports whether
// they turn TLS on. If verify is the default, the default is to require a client certificate.
func (r *reader) bitnamiTLS(prefix, section, verify string, sign Entry) bool {
	if !r.hasAny(prefix+"CACERTFILE", prefix+"CERTFILE", prefix+"KEYFILE") {
		return false
	}
	for _, option := range []string{"cacertfile", "certfile", "keyfile", "depth", "password"} {
		r.fill(section+option, r.take(prefix+strings.ToUpper(option)))
	}
	r.fill(section+"verify", orDefault(r.take(prefix+"VERIFY"), verify, sign))
	verifies := r.entries[section+"verify"].Value == "verify_peer"
	required := orDefault(r.take(prefix+"FAIL_IF_NO_PEER_CERT"), strconv.FormatBool(verifies && verify == "verify_peer"), sign)
	required.Value = strconv.FormatBool(isYes(required))
	r.fill(section+"fail_if_no_peer_cert", required)
	return true
}

func (r *reader) bitnamiLimits() {
	if len(r.entries.Below("disk_free_limit.")) == 0 {
		r.fill("disk_free_limit.absolute", r.take("DISK_FREE_ABSOLUTE_LIMIT"))
		r.fill("disk_free_limit.relative", r.take("DISK_FREE_RELATIVE_LIMIT"))
	}
	memory := r.take("VM_MEMORY_HIGH_WATERMARK")
	if percent, ok := units.Percent(memory.Value); ok {
		memory.Value = strconv.FormatFloat(percent/100, 'f', 3, 64)
	}
	switch share, ok := units.Number(memory.Value); {
	case len(r.entries.Below("vm_memory_high_watermark.")) > 0:
	case ok && share <= 1:
		r.fill("vm_memory_high_watermark.relative", memory)
	default:
		r.fill("vm_memory_high_watermark.absolute", memory)
	}
}

func (r *reader) bitnamiLDAP() {
	enabled := r.take("ENABLE_LDAP")
	if !isYes(enabled) || len(r.entries.Below("auth_backends")) > 0 {
		return
	}
	r.entries.put("auth_backends.1", "ldap", enabled.Origin)
	r.entries.put("auth_backends.2", "internal", enabled.Origin)
	servers := r.take("LDAP_SERVERS")
	for i, server := range splitList(servers.Value) {
		r.entries.put("auth_ldap.servers."+strconv.Itoa(i+1), server, servers.Origin)
	}
	r.fill("auth_ldap.port", r.take("LDAP_SERVERS_PORT"))
	r.fill("auth_ldap.user_dn_pattern", r.take("LDAP_USER_DN_PATTERN"))
	if secure := r.take("LDAP_TLS"); isYes(secure) {
		r.entries.put("auth_ldap.use_ssl", "true", secure.Origin)
	}
}
