package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// liveFrom loads a file, and returns a function that reloads it with another text.
func liveFrom(t *testing.T, name, text string, environ []string, args ...string) (*Live, func(string) (string, error)) {
	path := filepath.Join(t.TempDir(), name)
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	Flags(flags)
	prepared := errors.Join(flags.Parse(args), os.WriteFile(path, []byte(text), 0o600))
	first, err := Load(flags, path, environ)
	if err := errors.Join(prepared, err); err != nil {
		t.Fatal(err)
	}
	l := NewLive(first, flags, path, environ)
	return l, func(text string) (string, error) {
		written := os.WriteFile(path, []byte(text), 0o600)
		r, err := l.Reload(false, func(_, _ *Config) {})
		return fmt.Sprintf("%v %v %v", r.Changed, r.Restart, r.Notes), errors.Join(written, err)
	}
}

func TestAReloadWithAnErrorInAnySettingChangesNothing(t *testing.T) {
	l, reload := liveFrom(t, "u.yaml", "", nil)
	faults := []string{"no-such: 1", "\tzone", "memory-high: 7", "groups: 0", "amqps: 5671"}
	for _, s := range new(Config).settings() {
		faults = append(faults, s.name+": [[x]]")
	}
	for _, fault := range faults {
		if _, err := reload("log-level: debug\n" + fault); err == nil || *l.Now() != Default() {
			t.Fatalf("%q: %v, with the log level %s", fault, err, l.Now().LogLevel)
		}
	}
}

func TestAReloadKeepsThePrecedenceAndNamesRestarts(t *testing.T) {
	l, reload := liveFrom(t, "u.yaml", "trace: off", []string{"UNDERSTUDY_CHANNEL_MAX=5"}, "--log-level=warn")
	const text = "channel-max: 6\nlog-level: debug\nzone: b\ndefault-pass: s3cret"
	for _, changed := range []string{"[{trace off }]", "[]"} {
		got, err := reload(text)
		want := changed + " [{zone  b} {default-pass  ***}] [UNDERSTUDY_CHANNEL_MAX overrides channel-max"
		if err != nil || !strings.HasPrefix(got, want) || !strings.Contains(got, "--log-level overrides") {
			t.Errorf("got %s and %v, want %s", got, err, want)
		}
	}
	if c := l.Now(); c.ChannelMax != 5 || c.LogLevel != "warn" || c.Zone != "" || c.Trace != "" {
		t.Errorf("in force: %+v", c)
	}
}

func TestRabbitMQsConfigurationIsReloaded(t *testing.T) {
	const first = "cluster_name = a\ncluster_tags.x = 1\ncluster_tags.y = 2\n"
	l, reload := liveFrom(t, "rabbitmq.conf", first, []string{"UNDERSTUDY_CHANNEL_MAX=5"})
	const change = first + "log.console.level = debug\nchannel_max = 6\n"
	for _, fault := range []string{"heartbeat = often", "ssl_options.crl_check = true", "no equals sign"} {
		if _, err := reload(change + fault); err == nil || l.Now().LogLevel != "info" {
			t.Fatalf("%s is accepted", fault)
		}
	}
	got, err := reload(change + "default_user_tags.monitoring = true")
	if want := "[{log-level info debug}] [{RabbitMQ's default user *** ***}] [UNDERSTUDY_CHANNEL_MAX overrides"; !strings.HasPrefix(got,
		want) {
		t.Errorf("got %s and %v, want %s", got, err, want)
	}
}

func TestAReloadNoticesEveryPartOfRabbitMQsConfiguration(t *testing.T) {
	comparedElsewhere := strings.Fields("Settings Ignored Findings Warnings Logins DataPlaces")
	var result rabbitkeys.Result
	c := Config{RabbitMQ: Switch{Translated: &result}}
	for field, v := range reflect.ValueOf(&result).Elem().Fields() {
		before := c.rabbitMQParts()
		for _, sample := range []string{"true", "1", `"x"`, "{}", "[null]"} {
			_ = json.Unmarshal([]byte(sample), v.Addr().Interface()) // one of the samples has the field's type
		}
		if reflect.DeepEqual(before, c.rabbitMQParts()) && !slices.Contains(comparedElsewhere, field.Name) {
			t.Errorf("add %s to rabbitMQParts", field.Name)
		}
	}
}

func TestNoSettingShowsASecret(t *testing.T) {
	const marker = "MARK-of-a-secret"
	secretName := regexp.MustCompile(`pass|secret|token|key|credential|command`)
	future := []setting{{"new", "", reflect.ValueOf(new(string)).Elem()}, {"new", "new-kind", reflect.ValueOf(new(string)).Elem()}}
	var c Config
	for _, s := range append(c.settings(), future...) {
		if s.value.Kind() != reflect.String {
			continue
		}
		forms := []string{"x://u:%s@h", "x://%s@h", "x://h/%s", "x://h?a=%s", "x://a,x://u:/%s@h"}
		namesSecret := secretName.MatchString(s.name) && s.kind != "choice"
		if namesSecret || (!slices.Contains(publicKinds, s.kind) && !slices.Contains(publicNames, s.name)) {
			forms = append(forms, "%s", "u:%s@h", "x://u:a %s@h")
		}
		for _, form := range forms {
			s.value.SetString(fmt.Sprintf(form, marker))
			shown, _ := Fixed(c).Show()
			logged := ""
			if s.name != "new" {
				logged = safetext.NewScrubber(c.Secrets(nil)).Sentence("cannot use " + s.value.String())
			}
			if strings.Contains(fmt.Sprint(s.shown(), shown, c.Comparable(), logged), marker) {
				t.Errorf("%s: %s is shown as %s, and logged as %s", s.name, s.value, s.shown(), logged)
			}
		}
		s.value.SetZero()
	}
}
