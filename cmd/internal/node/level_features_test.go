package node

import (
	"crypto/rand"
	"encoding/base64"
	"os"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/entry"
)

// Until its upgrade is finalized, a cluster stays at the level of the release that it came from.
func TestFeaturesOfLevelThreeWorkBeforeALaterUpgradeIsFinalized(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		older := options(t, c)
		older.Newer -= entry.Level - entry.LevelGuards // the sum with entry.Level wraps around
		n := startWith(t, older)
		ready(t, n)
		raised(t, entry.LevelGuards, n)
		stop(t, n)

		key := make([]byte, 32)
		_, _ = rand.Read(key)
		c.EncryptionKeyFile = filepath.Join(t.TempDir(), "keys")
		if err := os.WriteFile(c.EncryptionKeyFile, []byte(base64.StdEncoding.EncodeToString(key)), 0o600); err != nil {
			t.Fatal(err)
		}
		n = start(t, c)
		ready(t, n)
		awaits(t, n)
		const oauth = `{"value":{"resource_server_id":"rabbitmq",` +
			`"signing_keys":{"k":{"kty":"oct","k":"MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE"}}}}`
		nodetest.Talk(t, n, []nodetest.Exchange{
			{"PUT", "/api/global-parameters/placement", `{"value":{"default":{"replicas":1}}}`, 201, ""},
			{"PUT", "/api/global-parameters/placement", `{"value":{"default":{"sync":"confirmed"}}}`, 400, "needs feature level 4"},
			{"POST", "/api/groups", `{"total":3}`, 204, ""},
			{"PUT", "/api/vhosts/jobs", `{"fragments":3}`, 201, ""},
			{"PUT", "/api/vhosts/traced", `{"tracing":true}`, 201, ""},
			{"POST", "/api/definitions", `{"vhosts":[{"name":"imported","fragments":2}]}`, 204, ""},
			{"PUT", "/api/queues/%2F/events", `{"durable":true}`, 201, ""},
			{"POST", "/api/bindings/%2F/e/amq.rabbitmq.event/q/events", `{"routing_key":"#"}`, 201, ""},
			{"POST", "/api/link/invitations", `{}`, 201, "invitation"},
			{"PUT", "/api/global-parameters/oauth2", oauth, 201, ""},
		})
		raised(t, entry.LevelGuards, n) // the added group too
	})
}
