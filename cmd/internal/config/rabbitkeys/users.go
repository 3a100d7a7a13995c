package rabbitkeys

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity/rabbitconf"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

const guest = "guest"

func (t *translator) defaultUser() {
	t.carry("default-vhost", "RABBITMQ_DEFAULT_VHOST", "default_vhost")
	if e := t.get("RABBITMQ_VHOSTS"); isSet(e) {
		t.UserVhosts = strings.Fields(e.Value)
	}
	if t.owns("default-user") { // the other keys describe another user
		return
	}
	user := t.get("RABBITMQ_DEFAULT_USER", "default_user")
	t.set("default-user", user.Value, user)
	if !t.owns("default-pass", "default-pass-file") {
		t.defaultPassword(user)
	}
	if tags, origin := t.enabled("default_user_tags"); isSet(origin) {
		t.UserTags = &tags
	}
	pattern := func(name string) string {
		if e := t.get("default_permissions." + name); isSet(e) {
			return e.Value
		}
		return ".*"
	}
	p := api.Permission{Configure: pattern("configure"), Write: pattern("write"), Read: pattern("read")}
	if p.Configure != ".*" || p.Write != ".*" || p.Read != ".*" {
		t.UserPermissions = &p
	}
}

func (t *translator) defaultPassword(user entry) {
	switch e := t.get("RABBITMQ_DEFAULT_PASS", "RABBITMQ_DEFAULT_PASS_FILE", "default_pass"); {
	case e.Key == "RABBITMQ_DEFAULT_PASS_FILE":
		t.set("default-pass-file", e.Value, e)
	case isSet(e):
		t.set("default-pass", e.Value, e)
		if e.Value == rabbitfile.BitnamiPassword {
			t.Warnings = append(t.Warnings, originOf(e)+": a new cluster's user has the public password of Bitnami's image: set RABBITMQ_PASSWORD")
		}
	case isSet(user) && user.Value != guest:
		t.set("default-pass", guest, user)
		t.Warnings = append(t.Warnings,
			originOf(user)+": no password is set, so a new cluster's user has the password guest, as in RabbitMQ")
	}
}

func (t *translator) passwordHashing() {
	e := t.get("password_hashing_module")
	if name := strings.TrimPrefix(e.Value, "rabbit_password_hashing_"); name == "sha256" || name == "sha512" {
		t.set("password-hashing", name, e)
	} else if isSet(e) {
		t.report(problem, e, "an imported hash counts as SHA-256 unless its user has a hashing_algorithm: add that field")
	}
}

// The variables that look like a user's name, and like a password.
const (
	userVariables     = "RABBITMQ_{,*_}{USER,USERS,USERNAME,USER_NAME,LOGIN}{,_FILE}"
	passwordVariables = "RABBITMQ_{,*_}{PASS,PASSWORD,PASSWD,PWD,PASSWORD_HASH,CREDENTIALS}{,_FILE}"
)

// otherLogins reports the variables that look like a login, unless they repeat that of the default
// user. The login would otherwise be missing, and guest might be open in its place.
func (t *translator) otherLogins() {
	user := cmp.Or(t.value("default-user"), guest)
	password := t.value("default-pass")
	if user == guest && t.value("default-pass-file") == "" {
		password = cmp.Or(password, guest)
	}
	for _, e := range t.entries.Below("RABBITMQ_") {
		switch {
		case t.used[e.Key], matches("RABBITMQ_DEFAULT_{USER,PASS,PASS_FILE}", e): // Understudy's settings override these
		case matches(userVariables, e) && e.Value != user, matches(passwordVariables, e) && e.Value != password:
			t.report(blocker, e, "no user is created from this variable: set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS to this login, "+
				"unless a script or the definitions create it")
		}
	}
}

// enabled returns the names below a key that are set to true, separated by commas.
func (t *translator) enabled(key string) (string, entry) {
	var names []string
	list, origin := t.items(key)
	for _, e := range list {
		if on, _ := units.Switch(e.Value); on { // RabbitMQ takes any other word for false
			names = append(names, strings.ReplaceAll(e.Key[len(key)+1:], `\.`, "."))
		}
	}
	return strings.Join(names, ","), origin
}

func (t *translator) loopbackUsers() {
	names, origin := t.enabled("loopback_users")
	t.set("loopback-users", cmp.Or(names, "none"), origin)
	user := t.Settings["default-user"].Text
	if t.Settings["default-pass"].Text == rabbitfile.BitnamiPassword && slices.Contains(strings.Split(names, ","), user) {
		t.Warnings = append(t.Warnings, "the default user cannot log in from other hosts or containers, as in Bitnami's newer images: "+
			"change its password, and set RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS=true")
	}
}

func (t *translator) mechanisms() {
	list, origin := t.items("auth_mechanisms")
	t.External = hasValue(list, "EXTERNAL") || t.owns("tls-ca", "tls-login-from")
	if isSet(origin) && !hasValue(list, "PLAIN", "AMQPLAIN") {
		t.report(blocker, origin, "logins with a password cannot be turned off: clear the users' passwords, and add PLAIN to the list")
	}
	for _, e := range list {
		if !slices.Contains([]string{"PLAIN", "AMQPLAIN", "ANONYMOUS", "EXTERNAL"}, e.Value) {
			t.report(blocker, e, "there is no such mechanism: use PLAIN, AMQPLAIN or EXTERNAL")
		}
	}
}

// logins takes the settings, parameters and findings of the login backends from package rabbitconf.
func (t *translator) logins() {
	values := t.entries.Values()
	if len(t.entries.Below("auth_backends")) == 0 && !t.owns("auth-backends") {
		if t.Data != "" {
			return // RabbitMQ then admits only its local users
		}
		// "migrate check" still offers the OAuth 2 and LDAP rules, which apply only once they are
		// imported.
		maps.DeleteFunc(values, func(key, _ string) bool { return strings.HasPrefix(key, "auth_http.") })
	}
	t.Logins = rabbitconf.Translate(values, t.AskIssuer)
	for key := range t.Logins.Lines {
		t.used[key] = true
	}
	for setting, text := range t.Logins.Settings {
		if setting != "ldap-bind-password-file" { // the node takes the password from Logins
			t.set(setting, text, t.loginSection(setting))
		}
	}
	for _, f := range t.Logins.Blockers {
		t.reportLogin(blocker, f)
	}
	for _, f := range t.Logins.Differences {
		if t.Data == "" || !strings.HasSuffix(f.What, "_bind.password") {
			t.reportLogin(problem, f)
		}
	}
	if len(t.Logins.Blockers) > 0 { // incomplete rules could grant too much
		t.Warnings = append(t.Warnings, "no OAuth 2 or LDAP rules are imported while a login setting is a blocker: put them into the definitions")
		return
	}
	secrets := t.Logins.Secrets()
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		t.Parameters = append(t.Parameters, api.GlobalParameter{Name: name, Value: []byte(secrets[name])})
	}
}

// loginSection returns an entry that stands for the keys of the backend that a text mentions.
func (t *translator) loginSection(text string) entry {
	for _, name := range []string{"ldap", "oauth2", "http", "cache", "backends"} {
		if list := t.entries.Below("auth_" + name); len(list) > 0 && (strings.Contains(text, name) || name == "backends") {
			return entry{Key: "auth_" + name, Origin: list[0].Origin}
		}
	}
	return entry{Key: "auth_backends", Origin: "auth_backends"}
}

func (t *translator) reportLogin(o outcome, f rabbitconf.Finding) {
	key, _, _ := strings.Cut(f.What, " ")
	if e := t.get(key); isSet(e) {
		t.report(o, e, f.Remedy)
	} else {
		t.report(o, t.loginSection(f.What), f.What+": "+f.Remedy)
	}
}
