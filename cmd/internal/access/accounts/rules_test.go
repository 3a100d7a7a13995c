package accounts

import (
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// An older member would reject rules with a new key, and then refuse every token.
func TestNewKeysOfLoginRulesWaitForTheirFeatureLevel(t *testing.T) {
	system := coretest.NewReleased(t)
	system.Control(&entry.LevelRaise{Level: entry.LevelGuards})
	a := New(Options{View: func(read func(*core.Machine)) { read(system.Machine) }})
	a.Connect(identity.New(identity.Options{}), func() {})
	check := func(more string) error {
		return a.CheckRules(identity.OAuthName, []byte(`{"resource_server_id":"r","issuer":"https://id.example.com"`+more+`}`))
	}
	const newKey = `,"owner_claims":["sub","email"]`
	if err := check(""); err != nil {
		t.Errorf("without a new key: %v", err)
	}
	if err := check(newKey); !errors.As(err, new(api.Conflict)) {
		t.Errorf("before the upgrade is finalized: %v", err)
	}
	system.Control(&entry.LevelRaise{Level: entry.LevelReports})
	if err := check(newKey); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}
