package core

import (
	"errors"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/policies"
	"github.com/understudy-mq/understudy/core/message"
)

func TestAFeatureLevelOnlyRisesAndStopsAnOlderVersion(t *testing.T) {
	entryOf := func(level uint8) []byte {
		return entry.AppendBatch(entry.AppendHeader(nil, 5), 1, 0, 0, entry.Append(nil, &entry.LevelRaise{Level: level}))
	}
	m := New(0)
	before := m.Fingerprint()
	for index, level := range []uint8{entry.Level, entry.Level - 1, entry.Level} {
		if err := m.Apply(uint64(index+1), entryOf(level), &Effects{}); err != nil {
			t.Fatal(err)
		}
		if m.Level() != entry.Level {
			t.Errorf("level %d after a raise to %d", m.Level(), level)
		}
	}
	if m.Fingerprint() == before {
		t.Error("the level is no part of the fingerprint")
	}
	if err := m.Apply(4, entryOf(entry.Level+1), &Effects{}); !errors.Is(err, entry.ErrUnknown) {
		t.Errorf("a level that this version does not read: %v", err)
	}
}

// Older versions do not support lookahead, so a policy that uses it is ignored until the feature
// level rules those versions out.
func TestPatternsOfPCREWaitForTheFeatureLevel(t *testing.T) {
	for level, want := range map[uint8]int{1: 1, 2: 3} {
		m := New(0)
		fx := &Effects{}
		for i, cmd := range []entry.Command{
			&entry.LevelRaise{Level: level},
			&entry.VhostCreate{ID: "v", Name: "/"},
			&entry.PolicySet{Vhost: "/", Name: "plain", Pattern: `^a`, ApplyTo: "all"},
			&entry.PolicySet{Vhost: "/", Name: "look-ahead", Pattern: `^(?!amq\.).*`, ApplyTo: "all"},
			&entry.PolicySet{
				Vhost:      "/",
				Name:       "of users",
				ApplyTo:    "connections",
				Definition: message.AppendTable(nil, message.Table{{Key: policies.KeyUser, Value: "^(?!guest)"}}),
			},
		} {
			if err := m.Apply(uint64(i+1), entry.AppendBatch(entry.AppendHeader(nil, 5), 0, 0, 0, entry.Append(nil, cmd)), fx); err != nil {
				t.Fatal(err)
			}
		}
		if got := m.Policies("/"); len(got) != want {
			t.Errorf("at level %d there are %d policies, want %d: %v", level, len(got), want, got)
		}
	}
}

func TestAStateOfANewerFeatureLevelIsNotLoaded(t *testing.T) {
	for level, want := range map[uint64]bool{entry.Level: true, entry.Level + 1: false} {
		h := headerRow{Level: level}
		c := codec.Coder{Encoding: true}
		h.code(&c)
		err := New(0).Load((*header)(nil).key(nil), c.Buf)
		if (err == nil) != want || (!want && !strings.Contains(err.Error(), "start a newer one")) {
			t.Errorf("a state of level %d: %v", level, err)
		}
	}
}
