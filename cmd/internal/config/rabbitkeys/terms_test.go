package rabbitkeys

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// surroundings has the lines without which the keys of a section have no effect, or are refused.
var surroundings = map[string]string{
	"ssl_options":         "listeners.ssl.1 = 1",
	"ssl_cert_login_from": "listeners.ssl.1 = 1\nssl_options.verify = verify_peer",
	"distribution":        "cluster_formation.classic_config.nodes.1 = rabbit@other",
	"management":          "ssl_options.certfile = file",
	"auth_ldap":           "auth_backends.1 = ldap",
	"auth_http":           "auth_backends.1 = http",
	"auth_oauth2":         "auth_backends.1 = oauth2",
	"auth_cache":          "auth_backends.1 = cache",
}

// translateFile translates a file, along with the surroundings and the plugin of a section.
func translateFile(section, name, text string) (*Result, error) {
	files := map[string]string{"d/rabbitmq.conf": surroundings[section] + "\n"}
	files["d/"+name] += text
	entries, err := rabbitfile.Read(rabbitfile.Places{
		Dir: "d", Environ: []string{"RABBITMQ_ENABLED_PLUGINS=rabbitmq_" + section},
		ReadFile: func(path string) (string, error) {
			if text, ok := files[path]; ok {
				return text, nil
			}
			return "", fs.ErrNotExist
		},
	})
	if err != nil {
		return nil, err
	}
	return Translate(entries, Node{Data: "data", MemoryBytes: 1 << 30})
}

// meaning returns the settings of a result, and its worst finding apart from those in base.
func meaning(r, base *Result) (settings string, worst outcome) {
	for _, f := range r.Findings {
		switch {
		case slices.ContainsFunc(base.Findings, func(old Finding) bool { return old.Remedy == f.Remedy }):
		case f.Blocker:
			worst = blocker
		default:
			worst = max(worst, problem)
		}
	}
	texts := map[string]string{}
	for name, s := range r.Settings {
		texts[name] = s.Text
	}
	for _, p := range r.Parameters {
		texts[p.Name] = string(p.Value)
	}
	if r.Logins != nil {
		for name, value := range r.Logins.Parameters {
			texts[name] = string(value)
		}
	}
	return fmt.Sprint(texts, r.External, r.OnlyTLS13, r.ChainLength, r.UserPermissions), worst
}

// Lines that cannot be compared with their terms.
const (
	// RabbitMQ's parser drops these lines, or they set a default, or concern a log that is a problem anyway.
	dropped = "auth_http.ssl_options.key.* *.ssl_options.sni=none log.syslog.* log.*.formatter=plaintext"
	// RabbitMQ refuses these values after its parser has accepted them.
	refusedLater = "total_memory_available_override_value=word"
)

// The files have a line for each key and kind of value, and the terms that RabbitMQ makes of it.
// interop/rabbitmq/cuttlefish checks the first file against RabbitMQ's parser; the second is written
// from the schemas. The rules for logins are applied from fewer terms than lines, so a blocker is
// also right for those.
func TestALineAndItsTermsMeanTheSame(t *testing.T) {
	bases := map[string]*Result{}
	for row := range strings.Lines(readTestData(t, "terms-4.2.5.txt") + readTestData(t, "terms-4.3.txt")) {
		line, terms, _ := strings.Cut(strings.TrimSpace(row), "\t")
		key, value, _ := strings.Cut(line, " = ")
		if matches(dropped+" "+refusedLater, entry{Key: key, Value: value}) {
			continue
		}
		section, _, _ := strings.Cut(key, ".")
		if bases[section] == nil {
			bases[section], _ = translateFile(section, "rabbitmq.conf", "") // an error recurs below
		}
		fromLine, lineErr := translateFile(section, "rabbitmq.conf", line)
		fromTerms, termsErr := translateFile(section, "advanced.config", terms)
		if lineErr != nil || termsErr != nil {
			t.Errorf("%s is refused: %v, and as terms: %v", line, lineErr, termsErr)
			continue
		}
		want, wantWorst := meaning(fromLine, bases[section])
		got, worst := meaning(fromTerms, bases[section])
		if (got != want || worst != wantWorst) && (worst != blocker || !strings.HasPrefix(key, "auth_")) {
			t.Errorf("%s gives %s and outcome %d, but %s gives %s and %d", line, want, wantWorst, terms, got, worst)
		}
	}
}

func TestAnUnknownKeyOrTermIsABlocker(t *testing.T) {
	for _, section := range []string{"management", "prometheus", "mqtt", "stomp", "web_mqtt", "web_stomp"} {
		for name, text := range map[string]string{
			"rabbitmq.conf":   section + ".only_from = here",
			"advanced.config": "[{rabbitmq_" + section + ", [{only_from, here}]}].",
		} {
			r, err := translateFile(section, name, text)
			if err != nil || !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Blocker && f.Key == section+".only_from" }) {
				t.Errorf("%s: %v, %v", text, r, err)
			}
		}
	}
}
