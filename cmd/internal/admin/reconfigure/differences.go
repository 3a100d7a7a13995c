package reconfigure

import (
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func (s *Service) noteUnusual() {
	values := s.Now().Comparable()
	maps.DeleteFunc(values, func(name, value string) bool { return value == s.defaults[name] })
	s.unusual.Store(&values)
}

// Summary returns this node's settings for a comparison with other nodes. It omits defaults,
// because nodes exchange their summaries every second.
func (s *Service) Summary() map[string]string {
	values := maps.Clone(*s.unusual.Load())
	maps.Copy(values, s.overrides())
	for _, x := range s.o.Secrets {
		if fingerprint := x.fingerprint(); fingerprint != "" {
			values[fingerprintOf+x.name] = fingerprint
		}
	}
	return values
}

// Differences returns the settings in which the summaries of nodes differ, sorted by name.
func (s *Service) Differences(summaries map[uint64]map[string]string) (found []api.SettingDifference) {
	given := map[string]string{}
	for _, summary := range summaries {
		maps.Copy(given, summary)
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		values := map[string]string{}
		differs := false
		for id, summary := range summaries {
			value, ok := summary[name]
			if !ok {
				value, ok = s.defaults[name]
			}
			if !ok { // the node has no such secret, or is of an older release
				continue
			}
			values[api.NodeName(id)] = value
			differs = differs || value != given[name]
		}
		if differs {
			found = append(found, api.SettingDifference{Name: name, Values: values})
		}
	}
	return found
}
