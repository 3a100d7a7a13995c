package config

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/cockroachdb/datadriven"
	"github.com/spf13/pflag"
)

var sectionLine = regexp.MustCompile(`(?m)^== (.*)\n`)

// loadDeployment writes the sections of a script's input to files in ./etc/rabbitmq, saved by save,
// and describes the settings. The lines before the first section are environment variables.
func loadDeployment(t *testing.T, input string, save func(name, text string) string) string {
	t.Chdir(t.TempDir())
	texts := sectionLine.Split(input+"\n", -1)
	for i, m := range sectionLine.FindAllStringSubmatch(input+"\n", -1) {
		path := filepath.Join("etc/rabbitmq", m[1])
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
			os.WriteFile(path, []byte(save(m[1], texts[i+1])), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	environ := strings.Split("SYS_PREFIX=.\nUNDERSTUDY_RABBITMQ_CONFIG=true\n"+texts[0], "\n")
	s, err := Load(pflag.NewFlagSet("", pflag.ContinueOnError), lookupEnv(environ, "UNDERSTUDY_CONFIG"), environ)
	if err == nil {
		err = s.Validate()
	}
	if err != nil {
		return "error: " + err.Error()
	}
	return describeDeployment(t, s)
}

func describeDeployment(t *testing.T, s Settings) string {
	var b strings.Builder
	if x := s.RabbitMQ.Translated; x != nil {
		for _, name := range slices.Sorted(maps.Keys(x.Settings)) {
			fmt.Fprintf(&b, "%s: '%v'\n", name, valueOf(t, s.Config, name))
		}
		for _, p := range x.Parameters {
			fmt.Fprintf(&b, "parameter %s: %s\n", p.Name, p.Value)
		}
		if s.LDAPBindDN != "" {
			password, _ := s.ldapPassword()
			fmt.Fprintln(&b, "LDAP password:", password)
		}
		if x.External {
			fmt.Fprintln(&b, "EXTERNAL is offered")
		}
		if x.Ignored != nil {
			fmt.Fprintln(&b, "no effect:", strings.Join(x.Ignored, " "))
		}
	}
	if plan := s.RabbitMQ.Formation(); plan != nil && plan.Size != 1 {
		fmt.Fprintln(&b, "discovery:", plan)
	}
	for _, f := range s.RabbitMQ.Overridden() {
		fmt.Fprintf(&b, "ignored blocker: %s (a problem: %v): %s\n", f.Key, f.Lasts(), f.Consequence())
	}
	for _, f := range s.RabbitMQ.Findings() {
		fmt.Fprintln(&b, map[bool]string{true: "blocker:", false: "problem:"}[f.Blocker], f.Subject())
	}
	for _, text := range s.Warnings() {
		fmt.Fprintln(&b, "warning:", text)
	}
	return b.String()
}

// savings are ways to save a file that must not change its meaning.
var savings = map[string]func(name, text string) string{
	"CRLF and a byte order mark": func(_, text string) string { return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") },
	"CR without a final one":     func(_, text string) string { return strings.ReplaceAll(strings.TrimSpace(text), "\n", "\r") },
	"indentation":                func(_, text string) string { return " " + strings.ReplaceAll(text, "\n", " \n\t") },
	"UTF-16": func(_, text string) string {
		raw, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+text)))
		return string(raw)
	},
	"comments": func(name, text string) string {
		if strings.HasSuffix(name, ".conf") {
			return strings.ReplaceAll(text, "\n", " # it's \"a\" = b\n")
		}
		return strings.ReplaceAll(text, "\n", " % it's {a\n")
	},
	"single quotes": func(_, text string) string { return plainValue.ReplaceAllString(text, "='$1'") },
	"double quotes": func(_, text string) string {
		if strings.Contains(text, "pass") { // quotes around a password give a warning
			return text
		}
		return plainValue.ReplaceAllString(text, ` = "$1"`)
	},
}

var plainValue = regexp.MustCompile(`(?m) = ([^'"#\n]+)$`)

func TestRabbitMQsConfigurationHoweverItIsSaved(t *testing.T) {
	datadriven.RunTest(t, "testdata/rabbitmq.txt", func(t *testing.T, d *datadriven.TestData) string {
		clean := loadDeployment(t, d.Input, func(_, text string) string { return text })
		for name, save := range savings {
			if got := loadDeployment(t, d.Input, save); got != clean {
				t.Errorf("%s, with %s:\n%s\nwant:\n%s", d.Pos, name, got, clean)
			}
		}
		return clean
	})
}

func writeRabbitMQConf(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "rabbitmq.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Version 0.3.0 starts with each of these files, and ignores these variables.
func TestASettingsFileMayHaveRabbitMQsName(t *testing.T) {
	environ := []string{ImageVariable + "=1", "RABBITMQ_NODE_PORT=many", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-rabbit {"}
	want := Default()
	want.NodeID = 2
	for _, text := range []string{"node-id: 2", "node_id: 2", "  node-id: 2", "NODE_ID : 2", `{"node-id": 2}`, "<<: {node-id: 2}"} {
		s, err := Load(pflag.NewFlagSet("", pflag.ContinueOnError), writeRabbitMQConf(t, text), environ)
		s.RabbitMQ.findings = nil // this host may have RabbitMQ's data
		if err != nil || s.Config != want {
			t.Errorf("%s: %v, %+v", text, err, s.Config)
		}
	}
}

func TestTheMigrationCheckAgreesWithANode(t *testing.T) {
	const user = "auth_http.user_path = http://127.0.0.1/u\n"
	const paths = user + "auth_http.vhost_path = http://127.0.0.1/v\nauth_http.resource_path = http://127.0.0.1/r\n"
	for text, starts := range map[string]bool{
		paths:                            true,
		paths + "auth_backends.1 = http": true,
		user + "auth_backends.1 = http":  false,
		"auth_backends.1 = http":         false,
		"proxy_protocol = true":          false,
		"listeners.tcp = none":           false,
		"listeners.ssl.default = 5671":   false,
		"management.path_prefix = /api":  false,
		"default_user = app":             true,

		"prometheus.return_per_object_metrics = true": true,
		"prometheus.return_per_object_metrics = some": false,

		"message_interceptors.incoming.set_header_timestamp.overwrite = true": true,
	} {
		path := writeRabbitMQConf(t, text)
		checked, err := TranslateRabbitMQ(path, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		environ := []string{"SYS_PREFIX=" + t.TempDir()} // the host may have RabbitMQ's cookie
		s, err := Load(pflag.NewFlagSet("", pflag.ContinueOnError), path, environ)
		if err == nil {
			err = errors.Join(s.Validate(), s.RabbitMQ.Refusal())
		}
		if (err == nil) != starts || (len(checked.Findings) == 0) != starts {
			t.Errorf("%s: the node says %v, and the check %v", text, err, checked.Findings)
		} else if starts && !maps.Equal(checked.Settings, s.RabbitMQ.Translated.Settings) {
			t.Errorf("%s: the node has %v, and the check %v", text, s.RabbitMQ.Translated.Settings, checked.Settings)
		}
	}
}
