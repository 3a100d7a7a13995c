//go:build interop

package identity

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var record = flag.Bool("record", false, "write the rights that RabbitMQ gives to "+recorded)

// settingsOf returns an OAuth 2 configuration as lines of rabbitmq.conf. PEM texts become files in
// dir.
func settingsOf(t *testing.T, dir, key string, value any) (lines []string) {
	switch v := value.(type) {
	case object:
		if server := strings.Split(key, "."); len(server) == 3 && server[1] == "resource_servers" {
			lines = append(lines, key+".id = "+server[2])
		}
		for name, inner := range v {
			lines = append(lines, settingsOf(t, dir, key+"."+name, inner)...)
		}
	case []string:
		for i, item := range v {
			lines = append(lines, fmt.Sprintf("%s.%d = %s", key, i+1, item))
		}
	case bool: // verify_aud of a resource server has no setting
	default:
		text := fmt.Sprint(v)
		if strings.HasPrefix(text, "-----") {
			check(t, os.WriteFile(filepath.Join(dir, key+".pem"), []byte(text), 0o600))
			text = filepath.Join(dir, key+".pem")
		}
		if provider, isCA := strings.CutSuffix(key, ".ca_certificates"); isCA { // Erlang accepts no self-signed server
			return []string{provider + ".cacertfile = " + text, provider + ".verify = verify_none"}
		}
		lines = append(lines, key+" = "+cmp.Or(text, "''"))
	}
	return lines
}

func TestRabbitMQGivesTheRecordedRights(t *testing.T) {
	c, dir := newComparison(t), t.TempDir()
	lines := append(settingsOf(t, dir, "auth_oauth2", c.rules()), "auth_backends.1 = internal",
		"auth_backends.2 = rabbit_auth_backend_oauth2")
	check(t, os.WriteFile(filepath.Join(dir, "oauth.conf"), []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	t.Setenv("RABBITMQ_CONFIG_FILES", filepath.Join(dir, "oauth.conf"))
	r := harness.StartRabbitMQ4(t, "rabbitmq_auth_backend_oauth2")
	keys := []string{
		`{ok, #{<<"lenient">> := Lenient} = All} = application:get_env(rabbitmq_auth_backend_oauth2, resource_servers)`,
		`application:set_env(rabbitmq_auth_backend_oauth2, resource_servers, All#{<<"lenient">> := [{verify_aud, false} | Lenient]})`,
	}
	for id, key := range c.jsonKeys() {
		keys = append(keys, fmt.Sprintf("{ok, _} = uaa_jwt:add_signing_key(<<%q>>, json, <<%q>>)", id, toJSON(key)))
	}
	check(t, r.Ctl("eval", strings.Join(keys, ", ")+"."))
	address := must(url.Parse(r.URL)).Host
	furnish(t, r.Admin, address)
	rights := rightsOfAll(r.Admin, address, c.tokens())
	if *record {
		var text strings.Builder
		for _, name := range slices.Sorted(maps.Keys(rights)) {
			text.WriteString(name + "\t" + rights[name] + "\n")
		}
		check(t, os.WriteFile(recorded, []byte(text.String()), 0o644))
	}
	want := readRecorded(t)
	for name, got := range rights {
		if got != want[name] {
			t.Errorf("%s: RabbitMQ gives %q, but %q is recorded (-args -record writes it)", name, got, want[name])
		}
	}
}
