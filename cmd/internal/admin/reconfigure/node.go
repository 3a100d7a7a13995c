package reconfigure

import (
	"cmp"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/logs"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// Options connect a Service to its node.
type Options struct {
	Live   *config.Live
	Log    *logs.Log // nil if the node runs inside a program that has its own logger
	Groups *groups.Set
	Logger *slog.Logger
	Audit  func(audit.Event)
	// Apply puts reloaded settings into force, except for the log level.
	Apply func(before, after *config.Config)
	// Overrides returns the values that administrators have set in place of settings, by name.
	Overrides func() map[string]string
	Secrets   []*Secret
	// Traces is true if the node has a collector for traces.
	Traces bool
}

// Service manages the settings of a cluster's nodes, from one of them.
type Service struct {
	o        Options
	defaults map[string]string
	reloads  sync.Mutex                        // held during a reload, so that a secret in force is the one that is recorded
	unusual  atomic.Pointer[map[string]string] // the comparable settings that differ from defaults
}

// New returns a Service, and registers its handlers for the other nodes.
func New(o Options) *Service {
	s := &Service{o: o, defaults: config.Default().Comparable()}
	s.noteUnusual()
	showMethod.Serve(o.Groups.Peers(), func(peer.None) api.NodeSettings { return s.Own() })
	reloadMethod.Serve(o.Groups.Peers(), s.reload)
	levelMethod.Serve(o.Groups.Peers(), s.setLevel)
	return s
}

// Now returns this node's current settings. The caller must not change them.
func (s *Service) Now() *config.Config { return s.o.Live.Now() }

// Own returns the settings that are in force on this node.
func (s *Service) Own() api.NodeSettings {
	own := api.NodeSettings{Node: api.NodeName(s.o.Groups.Self())}
	own.Settings, own.Restart = s.o.Live.Show()
	overrides := s.overrides()
	for i := range own.Settings {
		if value, ok := overrides[own.Settings[i].Name]; ok {
			own.Settings[i].Value = value
			own.Settings[i].Origin = "a command"
		}
	}
	if s.o.Log != nil {
		own.LogLevels = s.o.Log.Levels()
	}
	return own
}

// overrides returns the values that commands have put in place of settings.
func (s *Service) overrides() map[string]string {
	values := s.o.Overrides()
	if s.o.Log == nil {
		return values
	}
	var levels []string
	for _, l := range s.o.Log.Levels() {
		levels = append(levels, strings.TrimPrefix(l.Component+"="+l.Level, "="))
	}
	if text := strings.Join(levels, ","); text != s.Now().LogLevel {
		values["log-level"] = text
	}
	return values
}

// ReloadOnSignal reloads this node's settings, and logs the result.
func (s *Service) ReloadOnSignal() {
	s.reload(reloadRequest{By: "SIGHUP", Caller: audit.Caller{Principal: audit.Node}})
}

func (s *Service) reload(q reloadRequest) outcome {
	result, err := s.reloadFiles(q.DryRun)
	if err != nil {
		text := safetext.Redact(err.Error())
		if !q.DryRun { // the errors may quote the file, so their key is not one that support bundles include
			s.o.Logger.Error("cannot reload the settings; nothing has changed", "by", q.By, "faults", text)
		}
		return outcome{Error: text}
	}
	for _, c := range result.Changed {
		if strings.HasPrefix(c.Name, "trace") && !s.o.Traces {
			result.Notes = append(result.Notes, c.Name+" has no effect until the node is restarted with otlp-endpoint")
		}
	}
	if !q.DryRun {
		s.record(q, result)
	}
	return outcome{Reloaded: result}
}

func (s *Service) reloadFiles(dryRun bool) (result api.Reloaded, err error) {
	s.reloads.Lock()
	defer s.reloads.Unlock()
	secrets, err := s.readSecrets()
	if err != nil {
		return result, err
	}
	result, err = s.o.Live.Reload(dryRun, s.apply)
	if errors.Is(err, config.ErrNoFile) && len(secrets) > 0 {
		result.Notes = []string{"the node has no settings file, so only the files of its secrets were read"}
	} else if err != nil {
		return result, err
	}
	err = s.useSecrets(secrets, dryRun, &result)
	return result, err
}

func (s *Service) apply(before, after *config.Config) {
	if s.o.Log != nil && before.LogLevel != after.LogLevel {
		s.o.Log.Configure(after.Level())
	}
	s.o.Apply(before, after)
	s.noteUnusual()
}

// record writes the result of a reload to the log and the audit log.
func (s *Service) record(q reloadRequest, result api.Reloaded) {
	var changes []string
	for _, c := range result.Changed {
		s.o.Logger.Info("a setting has changed", "setting", c.Name, "from", c.From, "to", c.To)
		changes = append(changes, c.Name+": "+c.To)
	}
	for _, c := range result.Restart {
		s.o.Logger.Warn("a changed setting needs a restart", "setting", c.Name)
	}
	for _, note := range result.Notes {
		s.o.Logger.Warn("a setting may not have the intended effect", "detail", note)
	}
	s.o.Logger.Info("the settings are reloaded", "by", q.By, "changed", len(result.Changed), "need_restart", len(result.Restart))
	s.o.Audit(q.Did(audit.Event{Event: "settings_reloaded", By: q.By, Text: strings.Join(changes, ", ")}))
}

var errForeignLog = errors.New("the node runs inside another program, which controls its log")

func (s *Service) setLevel(q levelRequest) outcome {
	if s.o.Log == nil {
		return outcome{Error: errForeignLog.Error()}
	}
	c := q.Change
	if err := s.o.Log.Set(c); err != nil {
		return outcome{Error: err.Error()}
	}
	components := cmp.Or(strings.Join(c.Components, ","), "all")
	s.o.Logger.Info("the log level has changed", "by", q.By, "components", components, "level_set", c.Level, "seconds", c.Seconds)
	s.o.Audit(q.Did(audit.Event{Event: "log_level_set", By: q.By, Text: components + ": " + c.Level}))
	return outcome{}
}

// LogTail returns up to count of this node's newest log lines.
func (s *Service) LogTail(count int) ([]string, error) {
	if s.o.Log == nil {
		return nil, errForeignLog
	}
	return s.o.Log.Tail(count), nil
}
