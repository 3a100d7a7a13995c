package rabbitconf

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// Translation holds the Understudy settings that correspond to the login settings of a
// rabbitmq.conf.
type Translation struct {
	// Settings are for the settings file of every node.
	Settings map[string]string `json:"settings"`
	// Parameters are the global parameters by name, with their secrets masked.
	Parameters map[string]json.RawMessage `json:"parameters"`
	// Blockers need a decision or a change before users can log in as they did.
	Blockers []Finding `json:"-"`
	// Differences are the settings that work here, but not as they do in RabbitMQ.
	Differences []Finding `json:"-"`
	// Lines says, for each key of the file that concerns logins, what became of it.
	Lines map[string]string `json:"-"`

	values  map[string]string // the file's login settings, by key
	secrets map[string]json.RawMessage
	ask     AskIssuer // may be nil
}

// Finding is a setting that needs attention, and what to do about it.
type Finding struct{ What, Remedy string }

type object = map[string]any

var (
	loginKey  = regexp.MustCompile(`^(auth_(backends|cache|http|ldap|oauth2)\.|management\.(oauth_|disable_basic_auth|enable_uaa|uaa_))`)
	secretKey = regexp.MustCompile(`(?i)pass|secret|\.key\.|assertion`)
)

// IsSecret reports whether the value of a key of rabbitmq.conf must not be shown.
func IsSecret(key string) bool { return secretKey.MatchString(key) }

// Translate translates the keys and values of a rabbitmq.conf. It reads the files with public keys
// and CA certificates that they name, because the parameter oauth2 holds their content. Unless ask
// is nil, it learns from each OAuth 2 provider which issuer its tokens have.
func Translate(values map[string]string, ask AskIssuer) *Translation {
	values = maps.Clone(values)
	maps.DeleteFunc(values, func(key, _ string) bool { return !loginKey.MatchString(key) })
	t := &Translation{
		Settings: map[string]string{}, Parameters: map[string]json.RawMessage{}, Lines: map[string]string{},
		values: values, secrets: map[string]json.RawMessage{}, ask: ask,
	}
	use := t.backends()
	if t.wanted(use.ldap, "auth_ldap.") {
		t.parameter(ldap.Parameter, t.ldap(use), func(text []byte) error {
			_, err := ldap.ParseRules(text)
			return err
		})
	}
	if t.wanted(use.http, "auth_http.") {
		t.http(use)
	}
	if t.wanted(use.oauth2, "auth_oauth2.") {
		t.parameter("oauth2", t.oauth2(), identity.CheckOAuth)
	} else {
		t.dismiss("management.oauth_", "not used without OAuth 2")
	}
	for _, key := range t.keys("management.") {
		if strings.HasSuffix(key, "disable_basic_auth") {
			t.onlyIf(key, t.values[key] == "true",
				"passwords always work for the web UI and the API: delete the local users that must not log in")
		}
	}
	for _, key := range t.keys("") {
		if t.Lines[key] == "" {
			t.block(key, "there is no equivalent: check that no login depends on it")
		}
	}
	return t
}

// keys returns the keys with a prefix. Numbered ones come in their numeric order.
func (t *Translation) keys(prefix string) []string {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(t.values)), func(key string) bool { return !strings.HasPrefix(key, prefix) })
	padded := func(key string) string {
		return number.ReplaceAllStringFunc(key, func(n string) string { return fmt.Sprintf("%020s", n) })
	}
	slices.SortFunc(keys, func(a, b string) int { return cmp.Or(strings.Compare(padded(a), padded(b)), strings.Compare(a, b)) })
	return keys
}

var number = regexp.MustCompile(`\d+`)

// names returns the distinct key segments that follow a prefix.
func (t *Translation) names(prefix string) (names []string) {
	for _, key := range t.keys(prefix) {
		if name := segment.FindString(key[len(prefix):]); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// segment matches one part of a key, in which a dot is written with a backslash.
var segment = regexp.MustCompile(`^(\\.|[^.])*`)

func unescaped(name string) string { return strings.ReplaceAll(name, `\.`, ".") }

// take returns the value of a key of rabbitmq.conf, and records for the report which setting
// replaces it.
func (t *Translation) take(key, where string) (value string, set bool) {
	if value, set = t.values[key]; set {
		t.Lines[key] = where
	}
	return value, set
}

// dismiss gives the same explanation in the report to all keys with a prefix that have not been
// translated or explained yet.
func (t *Translation) dismiss(prefix, answer string) {
	for _, key := range t.keys(prefix) {
		t.Lines[key] = cmp.Or(t.Lines[key], answer)
	}
}

const nothingToSet = "nothing to set"

func (t *Translation) block(key, remedy string) {
	t.Lines[key] = remedy
	t.Blockers = append(t.Blockers, Finding{t.quote(key), remedy})
}

func (t *Translation) differ(key, here string) {
	t.Lines[key] = here
	t.Differences = append(t.Differences, Finding{t.quote(key), here})
}

// onlyIf records that a key of rabbitmq.conf needs no setting here. If differs is true, it also
// reports a difference from RabbitMQ.
func (t *Translation) onlyIf(key string, differs bool, here string) {
	if t.Lines[key] = nothingToSet; differs {
		t.differ(key, here)
	}
}

func (t *Translation) quote(key string) string {
	if value := t.values[key]; !IsSecret(key) && len(value) <= 60 && !strings.Contains(value, "\n") {
		return key + " = " + safetext.Redact(value)
	}
	return key
}

// wanted reports whether a backend has settings, and is in use.
func (t *Translation) wanted(use usage, prefix string) bool {
	switch {
	case use == unused || use == untranslatable:
		t.dismiss(prefix, "not carried over: see auth_backends")
	case len(t.keys(prefix)) > 0:
		return true
	case use == used:
		t.Blockers = append(t.Blockers,
			Finding{
				"auth_backends needs " + prefix + "*, and the file has none",
				"they may be in advanced.config: write them as in rabbitmq.conf",
			})
	}
	return false
}

// parameter adds a global parameter, and checks it as the broker will.
func (t *Translation) parameter(name string, value object, check func([]byte) error) {
	t.secrets[name] = jsontext.Marshal(value)
	t.Parameters[name] = jsontext.Marshal(masked(value))
	if err := check(t.secrets[name]); err != nil {
		t.Blockers = append(t.Blockers, Finding{"the parameter " + name + " is incomplete", err.Error()})
	}
}

func masked(value any) any {
	switch value := value.(type) {
	case object:
		shown := object{}
		for key, v := range value {
			if shown[key] = masked(v); IsSecret(key) {
				shown[key] = "[redacted]" // which the broker refuses, if it is pasted
			}
		}
		return shown
	case []any:
		var shown []any
		for _, v := range value {
			shown = append(shown, masked(v))
		}
		return shown
	}
	return value
}

// Definitions returns a definitions file with the parameters and their secrets.
func (t *Translation) Definitions() []byte {
	list := []object{}
	for _, name := range slices.Sorted(maps.Keys(t.secrets)) {
		list = append(list, object{"name": name, "value": t.secrets[name]})
	}
	text, _ := json.MarshalIndent(object{"global_parameters": list}, "", "  ") // it was JSON before
	return append(text, '\n')
}

// String returns the settings and the parameters for a terminal, or "" if there are none.
func (t *Translation) String() string {
	var b strings.Builder
	if len(t.Settings) > 0 {
		b.WriteString("Login settings for every node:\n")
	}
	for _, key := range slices.Sorted(maps.Keys(t.Settings)) {
		fmt.Fprintf(&b, "  %s: '%s'\n", key, strings.ReplaceAll(t.Settings[key], "'", "''"))
	}
	for _, name := range slices.Sorted(maps.Keys(t.Parameters)) {
		text, _ := json.MarshalIndent(t.Parameters[name], "  ", "  ") // it was JSON before
		fmt.Fprintf(&b, "The global parameter %s:\n  %s\n", name, text)
	}
	return safetext.Escape(b.String())
}
