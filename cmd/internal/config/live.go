package config

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// reloadable lists the settings that a running node can change. Package node puts them into force.
var reloadable = slices.Concat(ruleNames, strings.Fields(`log-level memory-high memory-high-bytes disk-free-min backup-age-max
	connections-max drain-seconds trace traces-per-second-max history-bytes site-name
	channel-max frame-max heartbeat-seconds`))

// negotiated lists the settings that a connection keeps from its start.
var negotiated = strings.Fields(`max-message-bytes mqtt-packet-bytes-max mqtt-session-expiry-max mqtt-ignore-retain mqtt-queue-type
	stomp-nack-requeue channel-max frame-max heartbeat-seconds`)

// Reloadable reports whether a setting can change without a restart.
func Reloadable(name string) bool { return slices.Contains(reloadable, name) }

// Level returns the setting log-level.
func (c Config) Level() (level slog.Level) {
	_ = level.UnmarshalText([]byte(c.LogLevel)) // Validate has checked it
	return level
}

// Live has the settings of a running process, and reloads them. It is safe for concurrent use.
type Live struct {
	load func() (Settings, error)
	mu   sync.Mutex // held during a change
	now  atomic.Pointer[running]
}

// running is an immutable state of a Live.
type running struct {
	Settings // the node's own
	restart  []api.SettingChange

	// withRules sets these fields.
	stored, own Rules
	chosen      map[string]bool // the rules that have a value from either
	inForce     Config
}

// ErrNoFile is the error of a reload without a settings file.
var ErrNoFile = errors.New("the node has no settings file, and its flags and environment cannot change: restart it with --config FILE")

// Fixed returns a Live for a node without a settings file.
func Fixed(c Config) *Live { return NewLive(Settings{Config: c}, nil, "", nil) }

// NewLive returns a Live for the settings that Load has returned for the other arguments.
func NewLive(first Settings, flags *pflag.FlagSet, path string, environ []string) *Live {
	l := &Live{load: func() (Settings, error) {
		if path == "" && first.RabbitMQ.Translated == nil {
			return Settings{}, ErrNoFile
		}
		if info, err := os.Stat(path); err == nil && !info.IsDir() && !info.Mode().IsRegular() {
			return Settings{}, fmt.Errorf(
				"%s is a pipe or a device, which cannot be read again: restart the node with a regular file", path)
		}
		return Load(flags, path, environ)
	}}
	l.now.Store(running{Settings: first}.withRules(nil))
	return l
}

// Now returns the settings that are in force. The caller must not change them.
func (l *Live) Now() *Config { return &l.now.Load().inForce }

// Updated returns c with this node's own current values of the reloadable settings.
func (l *Live) Updated(c Config) Config {
	now := l.now.Load().settings()
	for i, s := range c.settings() {
		if Reloadable(s.name) {
			s.value.Set(now[i].value)
		}
	}
	return c
}

// Restart returns the changes that await a restart.
func (l *Live) Restart() []api.SettingChange { return l.now.Load().restart }

// Show returns the settings that are in force, and the changes that await a restart.
func (l *Live) Show() (all []api.Setting, restart []api.SettingChange) {
	now := l.now.Load()
	for _, s := range now.inForce.settings() {
		origin := api.OriginDefault
		if value, ok := now.given[s.name]; ok {
			origin = cmp.Or(value.origin, "--"+s.name)
		} else if _, own := now.own[s.name]; !own && now.chosen[s.name] {
			origin = "the parameter " + api.RulesParameter
		}
		all = append(all, api.Setting{Name: s.name, Value: s.shown(), Origin: origin, Reloadable: Reloadable(s.name)})
	}
	return all, now.restart
}

// Reload reads the settings files again, and calls apply once the reloadable settings have their
// new values. After an error, or in a dry run, nothing has changed.
func (l *Live) Reload(dryRun bool, apply func(before, after *Config)) (api.Reloaded, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	loaded, err := l.load()
	if err != nil {
		return api.Reloaded{}, err
	}
	before := l.now.Load()
	notes, refusal := newFindings(before.RabbitMQ, loaded.RabbitMQ)
	if err := errors.Join(loaded.Validate(), refusal); err != nil {
		return api.Reloaded{}, err
	}
	after, result := before.merge(&loaded)
	after = after.withRules(before.stored)
	for _, name := range slices.Sorted(maps.Keys(before.own)) {
		if _, isSet := after.own[name]; !isSet && after.chosen[name] {
			result.Changed = slices.DeleteFunc(result.Changed, func(c api.SettingChange) bool { return c.Name == name })
			result.Notes = append(result.Notes, name+" is no longer set, so the cluster's stored value applies: set it to change it")
		}
	}
	result.Notes = slices.Concat(result.Notes, notes, loaded.overridden)
	for _, warning := range loaded.warnings {
		if !slices.Contains(before.warnings, warning) {
			result.Notes = append(result.Notes, warning)
		}
	}
	if !dryRun {
		l.now.Store(after)
		apply(&before.inForce, &after.inForce)
	}
	return result, nil
}

// merge returns a copy of r that has the reloadable settings of loaded, and all differences.
func (r *running) merge(loaded *Settings) (after *running, result api.Reloaded) {
	after = &running{Settings: r.Settings}
	after.given = maps.Clone(r.given)
	wanted := loaded.settings()
	for i, s := range after.settings() {
		if !s.value.Equal(wanted[i].value) {
			change := api.SettingChange{Name: s.name, From: s.shown(), To: wanted[i].shown()}
			if !Reloadable(s.name) {
				result.Restart = append(result.Restart, change)
				continue
			}
			s.value.Set(wanted[i].value)
			result.Changed = append(result.Changed, change)
			if slices.Contains(negotiated, s.name) {
				result.Notes = append(result.Notes, s.name+" applies to new connections; open ones keep their value")
			}
		}
		delete(after.given, s.name)
		if value, ok := loaded.given[s.name]; ok {
			after.given[s.name] = value
		}
	}
	was := r.rabbitMQParts()
	is := loaded.rabbitMQParts()
	for _, name := range slices.Sorted(maps.Keys(is)) {
		if !reflect.DeepEqual(was[name], is[name]) {
			result.Restart = append(result.Restart, api.SettingChange{Name: name, From: safetext.Hidden, To: safetext.Hidden})
		}
	}
	after.restart = result.Restart
	return after, result
}

// rabbitMQParts returns the applied parts of RabbitMQ's configuration that have no setting.
func (c Config) rabbitMQParts() map[string]any {
	t := cmp.Or(c.RabbitMQ.Translated, &rabbitkeys.Result{})
	password, _ := c.rabbitMQBindPassword() // an unusable password counts as none
	return map[string]any{
		"RabbitMQ's login rules and global parameters": t.Parameters,
		"RabbitMQ's default user":                      []any{t.UserTags, t.UserPermissions, t.UserVhosts, t.OnlyDefinedUsers},
		"RabbitMQ's auth_mechanisms":                   t.External,
		"RabbitMQ's TLS versions":                      slices.Sorted(slices.Values(t.OnlyTLS13)),
		"RabbitMQ's ssl_options.depth":                 t.ChainLength,
		"RabbitMQ's LDAP password":                     password,
		"RabbitMQ's discovery of nodes":                t.Formation,
		"whether the Erlang cookie is optional":        t.ImpliedSecret,
	}
}

// newFindings returns the keys of RabbitMQ that cannot be honoured and that the node did not start
// with. Those that would keep a new node from starting are an error.
func newFindings(before, after Switch) (notes []string, err error) {
	for _, f := range after.Findings() {
		switch {
		case slices.ContainsFunc(before.Findings(), func(old rabbitkeys.Finding) bool { return old.Key == f.Key }):
		case f.Blocker:
			err = errors.Join(err, errors.New(f.String()))
		default:
			notes = append(notes, f.String())
		}
	}
	return notes, err
}

// overridden returns a note for each setting of the YAML file that a flag or a variable overrides.
func (l *loader) overridden(inFile map[string]given) (notes []string) {
	for _, name := range slices.Sorted(maps.Keys(inFile)) {
		if winner := l.given[name]; winner.text != inFile[name].text {
			notes = append(notes, fmt.Sprintf("%s overrides %s (%s)", cmp.Or(winner.origin, "--"+name), name, inFile[name].origin))
		}
	}
	return notes
}

// overriddenInRabbitMQ returns a note for each reloadable setting that RabbitMQ's configuration
// cannot change, because it is given in another way.
func (l *loader) overriddenInRabbitMQ(s Switch) (notes []string) {
	for _, name := range reloadable {
		if winner, ok := l.given[name]; ok && s.Translated != nil && s.Translated.Settings[name] == (rabbitkeys.Setting{}) {
			notes = append(notes, fmt.Sprintf("%s overrides RabbitMQ's configuration for %s", cmp.Or(winner.origin, "--"+name), name))
		}
	}
	return notes
}
