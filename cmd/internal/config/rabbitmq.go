package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity/rabbitconf"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

// RabbitMQDir is the usual directory of RabbitMQ's configuration.
const RabbitMQDir = "/etc/rabbitmq"

// ceilings are the highest values of the settings for which RabbitMQ allows more.
var ceilings = map[string]int64{
	"max-message-bytes": MessageBytesMax,
	"frame-max":         FrameBytesMax,
	"channel-max":       math.MaxUint16,
	"heartbeat-seconds": math.MaxUint16,

	"default-consumer-prefetch": math.MaxUint16,
	"consumer-timeout-seconds":  consumerTimeoutMax,
	"handshake-timeout":         handshakeSecondsMax,
	"tls-handshake-timeout":     handshakeSecondsMax,

	"mqtt-prefetch":           math.MaxUint16,
	"mqtt-session-expiry-max": math.MaxUint32,
	"mqtt-connect-bytes-max":  FrameBytesMax,
	"mqtt-packet-bytes-max":   MessageBytesMax,
	"stomp-frame-bytes-max":   MessageBytesMax,
}

// Switch holds the parts of a RabbitMQ deployment that are not settings.
type Switch struct {
	// Translated is RabbitMQ's configuration, or nil if it is not read.
	Translated *rabbitkeys.Result

	findings   *[]rabbitkeys.Finding // a pointer keeps Config comparable
	overridden *[]rabbitkeys.Finding
}

// Formation returns the plan by which the node finds its cluster, or nil if it has none.
func (s Switch) Formation() *discovery.Plan {
	if s.Translated == nil {
		return nil
	}
	return s.Translated.Formation
}

// Overridden returns the blockers that --rabbitmq-ignore lists.
func (s Switch) Overridden() []rabbitkeys.Finding {
	if s.overridden == nil {
		return nil
	}
	return *s.overridden
}

// Findings returns the parts of the deployment that cannot be honoured, except for those that
// --rabbitmq-ignore lists.
func (s Switch) Findings() []rabbitkeys.Finding {
	if s.findings == nil {
		return nil
	}
	return *s.findings
}

// Refusal returns Faults with the findings that keep a new node from starting, or nil.
func (s Switch) Refusal() error {
	var faults Faults
	var keys []string
	for _, f := range s.Findings() {
		if f.Blocker {
			faults = append(faults, fmt.Errorf("%v; if you ignore it, %s", f, f.Consequence()))
			keys = append(keys, f.Key)
		}
	}
	if len(faults) == 0 {
		return nil
	}
	return append(faults, fmt.Errorf("to start anyway, add %s to %s", strings.Join(slices.Compact(keys), ","), Variable("rabbitmq-ignore")))
}

// isRabbitMQFile reports whether the file of --config has one of RabbitMQ's formats.
func isRabbitMQFile(path, text string) bool {
	keys := slices.Collect(maps.Keys(rabbitfile.Skim(text)))
	hasKeys := slices.ContainsFunc(keys, rabbitkeys.Known) || (len(keys) > 0 && filepath.Ext(path) == ".conf")
	return !yamlSetting.MatchString(text) && (hasUsualName(path) || erlangTerms.MatchString(text) || hasKeys)
}

var erlangTerms = regexp.MustCompile(`^(\s|%.*\n)*\[(\s|%.*\n)*\{\s*\w+\s*,`)

func hasUsualName(path string) bool {
	return slices.Contains([]string{"rabbitmq.conf", "rabbitmq.config"}, filepath.Base(path))
}

// placesOf returns the places of the configuration that a path names. A directory, or a main file
// with its usual name, brings the other files with it. The text of a file is returned too, because
// a pipe can be read only once.
func placesOf(path string) (p rabbitfile.Places, text string, err error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		for _, name := range []string{"rabbitmq.conf", "rabbitmq.config", "conf.d", "advanced.config", "enabled_plugins"} {
			if _, err := os.Stat(filepath.Join(path, name)); err == nil {
				return rabbitfile.Places{Dir: path, ReadFile: ReadFile}, "", nil
			}
		}
	}
	if p.Main = path; hasUsualName(path) {
		p.Dir = filepath.Dir(path)
	}
	text, err = ReadFile(path)
	p.ReadFile = func(name string) (string, error) {
		if name == path {
			return text, nil
		}
		return ReadFile(name)
	}
	return p, text, err
}

// TranslateRabbitMQ translates the configuration at a path without starting a node. Errors in
// the files become blockers.
func TranslateRabbitMQ(path string, environ []string, ask rabbitconf.AskIssuer) (*rabbitkeys.Result, error) {
	places, _, err := placesOf(path)
	if err != nil {
		return nil, err
	}
	result, err := translate(places, environ, rabbitkeys.Node{AskIssuer: ask})
	if err == nil {
		result.Findings = append(result.Findings, invalidSettings(result)...)
	} else {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			place, cause, _ := strings.Cut(line, ": ")
			result.Findings = append(result.Findings, rabbitkeys.Finding{Key: place, Remedy: cause, Blocker: true})
		}
	}
	return result, nil
}

// invalidSettings returns a blocker for each translated setting that a node would refuse.
func invalidSettings(result *rabbitkeys.Result) (findings []rabbitkeys.Finding) {
	c := Default()
	c.RabbitMQ.Translated = result
	l := loader{known: pflag.NewFlagSet("", pflag.ContinueOnError), given: map[string]given{}}
	c.bind(l.known)
	for name, setting := range result.Settings {
		if name != "cluster" && name != "node-id" && name != "peer" { // these are valid only on a node's own host
			l.given[name] = given{setting.Text, setting.Origin}
		}
	}
	l.known.VisitAll(l.apply)
	if len(l.faults) == 0 {
		l.faults = c.faults()
	}
	for _, err := range l.faults {
		if f, ok := errors.AsType[fault](err); ok {
			findings = append(findings, rabbitkeys.Finding{
				Key: f.key, Origin: l.given[f.key].origin, Remedy: safetext.Redact(f.text), Blocker: true,
			})
		}
	}
	return findings
}

func translate(places rabbitfile.Places, environ []string, n rabbitkeys.Node) (*rabbitkeys.Result, error) {
	n.Hostname, _ = os.Hostname() // without a name, the node is in no list of nodes
	n.MemoryBytes = alarm.System(".")().MemoryTotal
	n.Ceilings = ceilings
	places.Environ = append([]string{"HOSTNAME=" + n.Hostname}, environ...)
	entries, syntax := rabbitfile.Read(places)
	result, values := rabbitkeys.Translate(entries, n)
	return result, errors.Join(syntax, values)
}

// rabbitMQ fills the settings that were not given from RabbitMQ's configuration, if that is to be
// read, and looks for RabbitMQ's data.
func (l *loader) rabbitMQ(environ []string) (s Switch, err error) {
	data := l.given["data"].text
	if data == "" {
		data = Default().Data
	}
	volumes := []string{data, filepath.Dir(data)}
	usual, _ := units.Switch(l.given["rabbitmq-config"].text)
	if usual || lookupEnv(environ, ImageVariable) != "" {
		volumes = append(volumes, lookupEnv(environ, "SYS_PREFIX")+rabbitkeys.Home)
	}
	if usual && l.theirs == nil {
		l.theirs = &rabbitfile.Places{Dir: lookupEnv(environ, "SYS_PREFIX") + RabbitMQDir, ReadFile: ReadFile}
	}
	var findings []rabbitkeys.Finding
	if l.theirs == nil {
		l.rabbitMQEnvironment(environ)
	} else {
		l.theirs.Homes = homes(environ)
		if s.Translated, err = translate(*l.theirs, environ, rabbitkeys.Node{Own: l.own(), Data: data}); err != nil {
			return s, err
		}
		for name, setting := range s.Translated.Settings {
			l.given[name] = given{setting.Text, setting.Origin}
		}
		l.warnings = append(l.warnings, s.Translated.Warnings...)
		findings = s.Translated.Findings
		volumes = append(volumes, s.Translated.DataPlaces...)
	}
	s.keep(slices.Concat(findings, rabbitkeys.FindData(volumes...)), list(strings.ReplaceAll(l.given["rabbitmq-ignore"].text, "\n", ",")))
	return s, nil
}

// homes returns the directories in which Erlang, RabbitMQ's image and Bitnami's keep the cookie.
func homes(environ []string) (dirs []string) {
	if home := lookupEnv(environ, "HOME"); home != "" {
		dirs = append(dirs, home, filepath.Join(cmp.Or(lookupEnv(environ, "XDG_CONFIG_HOME"), home+"/.config"), "erlang"))
	}
	prefix := lookupEnv(environ, "SYS_PREFIX")
	return append(dirs, prefix+rabbitkeys.Home, prefix+"/opt/bitnami/rabbitmq/.rabbitmq")
}

// keep records the findings that match none of the patterns to ignore. Only a node that reads
// RabbitMQ's configuration has blockers.
func (s *Switch) keep(findings []rabbitkeys.Finding, ignore []string) {
	var kept, overridden []rabbitkeys.Finding
	for _, f := range findings {
		if f.Blocker = f.Blocker && s.Translated != nil; !slices.ContainsFunc(ignore, f.Matches) {
			kept = append(kept, f)
			s.findings = &kept
		} else if f.Blocker {
			overridden = append(overridden, f)
			s.overridden = &overridden
		} else if s.Translated != nil {
			s.Translated.Ignored = append(s.Translated.Ignored, f.Key)
		}
	}
}

// own returns the texts of the settings that were given so far, with "" for a listener that is off.
func (l *loader) own() map[string]string {
	texts := map[string]string{}
	for name, value := range l.given {
		if texts[name] = value.text; kindName(l.known.Lookup(name)) == "optional" && saysOff(value.text) {
			texts[name] = ""
		}
	}
	return texts
}

func lookupEnv(environ []string, name string) (value string) {
	for _, v := range environ {
		if text, ok := strings.CutPrefix(v, name+"="); ok {
			value = text
		}
	}
	return value
}
