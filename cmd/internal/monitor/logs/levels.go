package logs

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// levelNone is above the level of every line.
const levelNone = slog.LevelError + 4

// lifetimeMax bounds the time for which a level can be set.
const lifetimeMax = 366 * 24 * time.Hour

var levelNames = map[string]slog.Level{
	"debug": slog.LevelDebug, "info": slog.LevelInfo, "notice": slog.LevelInfo, "warn": slog.LevelWarn, "warning": slog.LevelWarn,
	"error": slog.LevelError, "critical": slog.LevelError, "alert": slog.LevelError, "emergency": slog.LevelError, "none": levelNone,
}

// override is a level that an operator has set.
type override struct {
	level slog.Level
	until time.Time // zero if it does not expire
}

func (o override) expired() bool { return !o.until.IsZero() && !time.Now().Before(o.until) }

// levels is an immutable set of log levels.
type levels struct {
	configured slog.Level
	overrides  map[string]override // by component, or "" for all
	lowest     slog.Level          // of all the above
}

// of returns the level that is in force for a component.
func (l *levels) of(component string) override {
	for _, key := range []string{component, ""} {
		if o, ok := l.overrides[key]; ok && !o.expired() {
			return o
		}
	}
	return override{level: l.configured}
}

// edit replaces the levels by a changed copy without the expired ones.
func (l *Log) edit(change func(*levels)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := *l.levels.Load()
	next.overrides = maps.Clone(next.overrides)
	maps.DeleteFunc(next.overrides, func(_ string, o override) bool { return o.expired() })
	change(&next)
	next.lowest = next.configured
	for _, o := range next.overrides {
		next.lowest = min(next.lowest, o.level)
	}
	l.levels.Store(&next)
}

// Configure applies the setting log-level. It replaces a level that was set for all components.
func (l *Log) Configure(level slog.Level) {
	l.edit(func(next *levels) {
		next.configured = level
		delete(next.overrides, "")
	})
}

// Check returns an error if a change is invalid.
func Check(c api.LogLevelChange) error {
	if _, ok := levelNames[c.Level]; !ok && c.Level != api.LevelConfigured {
		return fmt.Errorf("%q is not a log level: expected debug, info, warn, error or none", c.Level)
	}
	for _, name := range c.Components {
		if _, ok := packages[name]; !ok {
			return fmt.Errorf("%q is not a component: expected one of %s", name, strings.Join(Components(), ", "))
		}
	}
	if c.Seconds < 0 || c.Seconds > lifetimeMax.Seconds() {
		return errors.New("the duration is out of range: expected up to a year, or 0 to keep the level until the node restarts")
	}
	return nil
}

// Set changes levels. A change for all components replaces all earlier changes.
func (l *Log) Set(c api.LogLevelChange) error {
	if err := Check(c); err != nil {
		return err
	}
	o := override{level: levelNames[c.Level]}
	if c.Seconds > 0 {
		o.until = time.Now().Add(time.Duration(c.Seconds * float64(time.Second)))
	}
	l.edit(func(next *levels) {
		if len(c.Components) == 0 {
			clear(next.overrides)
			c.Components = []string{""}
		}
		for _, name := range c.Components {
			if c.Level == api.LevelConfigured {
				delete(next.overrides, name)
			} else {
				next.overrides[name] = o
			}
		}
	})
	return nil
}

// current returns the levels, and first drops those that have expired.
func (l *Log) current() *levels {
	for _, o := range l.levels.Load().overrides {
		if o.expired() {
			l.edit(func(*levels) {})
		}
	}
	return l.levels.Load()
}

// Levels returns the general level, and then those of single components.
func (l *Log) Levels() (list []api.LogLevel) {
	now := l.current()
	for _, name := range slices.Compact(append([]string{""}, slices.Sorted(maps.Keys(now.overrides))...)) {
		o := now.of(name)
		row := api.LogLevel{Component: name, Level: strings.ToLower(o.level.String())}
		if o.level == levelNone {
			row.Level = "none"
		}
		if !o.until.IsZero() {
			row.Until = o.until.UnixMilli()
		}
		list = append(list, row)
	}
	return list
}
