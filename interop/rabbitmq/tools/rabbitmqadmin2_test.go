//go:build interop

package tools

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// rabbitmqadmin2 is the release of rabbitmqadmin v2 that is built from its crate.
const rabbitmqadmin2 = "2.35.0"

// modern lists commands of rabbitmqadmin v2, each with a text that its output must contain. A text
// that starts with "!" means that the command must fail.
var modern = []struct{ arguments, prints string }{
	{"vhosts declare --name v/1 --description of_a_test --default-queue-type quorum", ""},
	{"vhosts list", "v/1"},
	{"users declare --name u --password test12 --tags management", ""},
	{"users list", "management"},
	{"-V v/1 permissions declare --username u --configure .* --read .* --write .*", ""},
	{"-V v/1 permissions declare --username guest --configure .* --read .* --write .*", ""},
	{"permissions list", "v/1"},
	{"-u u -p test12 vhosts list", "v/1"},
	{"passwords salt_and_hash test12", "password hash"},
	{"-V v/1 exchanges declare --name x --type topic --durable true --auto-delete false", ""},
	{"-V v/1 exchanges declare --name fan --type fanout --durable false --auto-delete true", ""},
	{"-V v/1 queues declare --name q --type classic --durable true --auto-delete false --arguments {\"x-max-length\":50}", ""},
	{"-V v/1 queues declare --name qq --type quorum --durable true --auto-delete false", ""},
	{"-V v/1 exchanges bind --source x --destination-type queue --destination q --routing-key a.#", ""},
	{"-V v/1 bindings declare --source x --destination-type exchange --destination fan --routing-key b", ""},
	{"bindings list", "a.#"},
	{"-V v/1 exchanges list", "topic"},
	{"-V v/1 queues list", "quorum"},
	{"-V v/1 queues list --columns name --page 1 --page-size 1", "name"},
	{"-V v/1 queues show --name q", "x-max-length"},
	{"-V v/1 publish message --exchange x --routing-key a.b --payload hello --properties {\"delivery_mode\":2,\"headers\":{\"n\":1}}", "routed successfully"},
	{"-V v/1 publish message --exchange x --routing-key nowhere --payload hello", "NOT routed"},
	{"-V v/1 get messages --queue q --count 5 --ack-mode ack_requeue_true", "hello"},
	{"-V v/1 get messages --queue q", "hello"},
	{"-V v/1 policies declare --name p --pattern ^q --apply-to queues --priority 3 --definition {\"max-length\":40,\"expires\":600000}", ""},
	{"-V v/1 policies patch --name p --definition {\"max-length\":41}", ""},
	{"-V v/1 policies update_definition --name p --definition-key max-length --new-value 42", ""},
	{"-V v/1 policies delete_definition_keys --name p --definition-keys expires", ""},
	{"-V v/1 policies declare_override --name p --override-name over --definition {\"max-length\":43}", ""},
	{"-V v/1 policies declare_blanket --name blanket --apply-to queues --definition {\"max-length\":44}", ""},
	{"-V v/1 policies list_in", "43"},
	{"-V v/1 policies list_matching_object --name q --type queues", "42"},
	{"policies list", "blanket"},
	{"-V v/1 operator_policies declare --name o --pattern ^q --apply-to queues --priority 1 --definition {\"max-length\":30}", ""},
	{"operator_policies list", "30"},
	{"-V v/1 vhost_limits declare --name max-queues --value 99", ""},
	{"-V v/1 vhost_limits list", "99"},
	{"user_limits declare --username u --name max-connections --value 77", ""},
	{"user_limits list --username u", "77"},
	{"global_parameters set --name g --value {\"a\":5}", ""},
	{"global_parameters list", "\"a\":5"},
	{"parameters list_all", "operator_policy"},
	{"connections list", "running"},
	{"connections list_of_user --username guest", "guest"},
	{"channels list", "running"},
	{"list consumers", "t/q"},
	{"nodes list", "NODE"},
	{"nodes memory_breakdown_in_bytes --node NODE", "Total"},
	{"nodes memory_breakdown_in_percent --node NODE", "100"},
	{"auth_attempts stats --node NODE", "amqp"},
	{"plugins list_all", "rabbitmq_management"},
	{"plugins list_on_node --node NODE", "rabbitmq_management"},
	{"feature_flags list", "stable"},
	{"feature_flags enable_all", ""},
	{"deprecated_features list", ""},
	{"deprecated_features list_used", ""},
	{"show overview", "RabbitMQ version"},
	{"show churn", "onnection"},
	{"show endpoint", "127.0.0.1"},
	{"health_check local_alarms", "passed"},
	{"health_check cluster_wide_alarms", "passed"},
	{"health_check node_is_quorum_critical", "passed"},
	{"health_check port_listener --port PORT", "passed"},
	{"health_check port_listener --port 1", "!"},
	{"health_check protocol_listener --protocol amqp", "passed"},
	{"rebalance queues", ""},
	{"definitions export --file all.json", ""},
	{"-V v/1 definitions export_from_vhost --file one.json", ""},
	{"definitions export --stdout --transformations exclude_users,exclude_permissions", "a.#"},
	{"definitions import --file all.json", ""},
	{"-V v/1 definitions import_into_vhost --file one.json", ""},
	{"-V v/1 queues purge --name q", ""},
	{"-V v/1 exchanges unbind --source x --destination-type queue --destination q --routing-key a.#", ""},
	{"-V v/1 policies delete --name p", ""},
	{"-V v/1 operator_policies delete --name o", ""},
	{"-V v/1 vhost_limits delete --name max-queues", ""},
	{"user_limits delete --username u --name max-connections", ""},
	{"global_parameters clear --name g", ""},
	{"-V v/1 queues delete --name q", ""},
	{"-V v/1 queues delete --name q", "!"},
	{"-V v/1 queues delete --name q --idempotently", ""},
	{"-V v/1 queues delete_multiple --name-pattern ^q --approve", ""},
	{"-V v/1 exchanges delete --name x", ""},
	{"-V v/1 permissions delete --username u", ""},
	{"vhosts enable_deletion_protection --name v/1", ""},
	{"vhosts delete --name v/1", "!"},
	{"vhosts disable_deletion_protection --name v/1", ""},
	{"vhosts delete --name v/1", ""},
	{"users delete --name u", ""},
	{"connections close_of_user --username guest", ""},
}

func TestTheCommandsOfRabbitMQAdmin2Work(t *testing.T) {
	installed := programs.Install(t, "rabbitmqadmin-"+rabbitmqadmin2, func(dir string) error {
		return programs.Run(dir, "cargo", "install", "--quiet", "--locked", "--debug",
			"--config", "profile.dev.debug=0", "--no-default-features",
			"--root", dir, "--version", rabbitmqadmin2, "rabbitmqadmin")
	})
	rabbit, amqp := harness.StartRabbitMQ(t)
	node := harness.Start(t, harness.Options{}).Node(1)
	for _, b := range []struct{ name, admin, amqp string }{{"understudy", "http://" + node.Admin, node.URL()}, {"RabbitMQ", rabbit, amqp}} {
		busy(t, b.amqp)
		overview, _ := get(t, b.admin, "/api/overview").(map[string]any)
		at, err := url.Parse(b.amqp)
		must(t, err)
		fill := strings.NewReplacer("NODE", overview["node"].(string), "PORT", at.Port())
		dir := t.TempDir()
		for _, c := range modern {
			var failed error
			run := func() string {
				arguments := append([]string{"-H", "127.0.0.1", "-P", b.admin[strings.LastIndexByte(b.admin, ':')+1:]},
					strings.Split(fill.Replace(c.arguments), " ")...)
				cmd := exec.Command(filepath.Join(installed, "bin", "rabbitmqadmin"), arguments...)
				cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir)
				out, err := cmd.CombinedOutput()
				failed = err
				return string(out)
			}
			want, fails := strings.CutPrefix(fill.Replace(c.prints), "!")
			if out := untilItPrints(want, strings.Contains(c.arguments, "list"), run); (failed != nil) != fails ||
				!strings.Contains(out, want) {
				t.Errorf("%s: rabbitmqadmin %s\nprints %s\nwant   %q, %v", b.name, c.arguments, out, c.prints, failed)
			}
		}
	}
}
