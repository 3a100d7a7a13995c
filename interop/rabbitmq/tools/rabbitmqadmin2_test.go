//go:build interop

package tools

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/programs"
)

// rabbitmqadmin2 is the release of rabbitmqadmin v2 that is built from its crate.
const rabbitmqadmin2 = "2.35.0"

// since says which RabbitMQ has what a command asks for.
type since uint8

const (
	always since = iota
	since4       // 3.10 has it not, or answers it in a way that this release cannot read
)

// modern are what rabbitmqadmin v2 is told, and what it has to print somewhere. Where that begins with "!" the command fails, and says so.
var modern = []struct {
	arguments, prints string
	since
}{
	{"vhosts declare --name v/1 --description of_a_test --default-queue-type quorum", "", always},
	{"vhosts list", "v/1", always},
	{"users declare --name u --password test12 --tags management", "", always},
	{"users list", "management", always},
	{"-V v/1 permissions declare --username u --configure .* --read .* --write .*", "", always},
	{"-V v/1 permissions declare --username guest --configure .* --read .* --write .*", "", always},
	{"permissions list", "v/1", always},
	{"-u u -p test12 vhosts list", "v/1", always},
	{"passwords salt_and_hash test12", "password hash", always},
	{"-V v/1 exchanges declare --name x --type topic --durable true --auto-delete false", "", always},
	{"-V v/1 exchanges declare --name fan --type fanout --durable false --auto-delete true", "", always},
	{"-V v/1 queues declare --name q --type classic --durable true --auto-delete false --arguments {\"x-max-length\":50}", "", always},
	{"-V v/1 queues declare --name qq --type quorum --durable true --auto-delete false", "", always},
	{"-V v/1 exchanges bind --source x --destination-type queue --destination q --routing-key a.#", "", always},
	{"-V v/1 bindings declare --source x --destination-type exchange --destination fan --routing-key b", "", always},
	{"bindings list", "a.#", always},
	{"-V v/1 exchanges list", "topic", always},
	{"-V v/1 queues list", "quorum", always},
	{"-V v/1 queues list --columns name --page 1 --page-size 1", "name", always},
	{"-V v/1 queues show --name q", "x-max-length", always},
	{"-V v/1 publish message --exchange x --routing-key a.b --payload hello --properties {\"delivery_mode\":2,\"headers\":{\"n\":1}}", "routed successfully", always},
	{"-V v/1 publish message --exchange x --routing-key nowhere --payload hello", "NOT routed", always},
	{"-V v/1 get messages --queue q --count 5 --ack-mode ack_requeue_true", "hello", always},
	{"-V v/1 get messages --queue q", "hello", always},
	{"-V v/1 policies declare --name p --pattern ^q --apply-to queues --priority 3 --definition {\"max-length\":40,\"expires\":600000}", "", always},
	{"-V v/1 policies patch --name p --definition {\"max-length\":41}", "", always},
	{"-V v/1 policies update_definition --name p --definition-key max-length --new-value 42", "", always},
	{"-V v/1 policies delete_definition_keys --name p --definition-keys expires", "", always},
	{"-V v/1 policies declare_override --name p --override-name over --definition {\"max-length\":43}", "", always},
	{"-V v/1 policies declare_blanket --name blanket --apply-to queues --definition {\"max-length\":44}", "", always},
	{"-V v/1 policies list_in", "43", always},
	{"-V v/1 policies list_matching_object --name q --type queues", "42", always},
	{"policies list", "blanket", always},
	{"-V v/1 operator_policies declare --name o --pattern ^q --apply-to queues --priority 1 --definition {\"max-length\":30}", "", always},
	{"operator_policies list", "30", always},
	{"-V v/1 vhost_limits declare --name max-queues --value 99", "", always},
	{"-V v/1 vhost_limits list", "99", always},
	{"user_limits declare --username u --name max-connections --value 77", "", always},
	{"user_limits list --username u", "77", always},
	{"global_parameters set --name g --value {\"a\":5}", "", always},
	{"global_parameters list", "\"a\":5", always},
	{"parameters list_all", "operator_policy", always},
	{"connections list", "running", always},
	{"connections list_of_user --username guest", "guest", always},
	{"channels list", "running", always},
	{"list consumers", "t/q", since4},
	{"nodes list", "NODE", since4},
	{"nodes memory_breakdown_in_bytes --node NODE", "Total", since4},
	{"nodes memory_breakdown_in_percent --node NODE", "100", since4},
	{"auth_attempts stats --node NODE", "amqp", always},
	{"plugins list_all", "rabbitmq_management", since4},
	{"plugins list_on_node --node NODE", "rabbitmq_management", since4},
	{"feature_flags list", "stable", always},
	{"feature_flags enable_all", "", always},
	{"deprecated_features list", "", since4},
	{"deprecated_features list_used", "", since4},
	{"show overview", "RabbitMQ version", always},
	{"show churn", "onnection", always},
	{"show endpoint", "127.0.0.1", always},
	{"health_check local_alarms", "passed", always},
	{"health_check cluster_wide_alarms", "passed", always},
	{"health_check node_is_quorum_critical", "passed", always},
	{"health_check port_listener --port PORT", "passed", always},
	{"health_check port_listener --port 1", "!", always},
	{"health_check protocol_listener --protocol amqp", "passed", since4},
	{"rebalance queues", "", always},
	{"definitions export --file all.json", "", always},
	{"-V v/1 definitions export_from_vhost --file one.json", "", always},
	{"definitions export --stdout --transformations exclude_users,exclude_permissions", "a.#", always},
	{"definitions import --file all.json", "", always},
	{"-V v/1 definitions import_into_vhost --file one.json", "", always},
	{"-V v/1 queues purge --name q", "", always},
	{"-V v/1 exchanges unbind --source x --destination-type queue --destination q --routing-key a.#", "", always},
	{"-V v/1 policies delete --name p", "", always},
	{"-V v/1 operator_policies delete --name o", "", always},
	{"-V v/1 vhost_limits delete --name max-queues", "", always},
	{"user_limits delete --username u --name max-connections", "", always},
	{"global_parameters clear --name g", "", always},
	{"-V v/1 queues delete --name q", "", always},
	{"-V v/1 queues delete --name q", "!", always},
	{"-V v/1 queues delete --name q --idempotently", "", always},
	{"-V v/1 queues delete_multiple --name-pattern ^q --approve", "", always},
	{"-V v/1 exchanges delete --name x", "", always},
	{"-V v/1 permissions delete --username u", "", always},
	{"vhosts enable_deletion_protection --name v/1", "", since4},
	{"vhosts delete --name v/1", "!", since4},
	{"vhosts disable_deletion_protection --name v/1", "", since4},
	{"vhosts delete --name v/1", "", always},
	{"users delete --name u", "", always},
	{"connections close_of_user --username guest", "", always},
}

func TestRabbitMQAdmin2DoesAllThatItCan(t *testing.T) {
	installed := programs.Install(t, "rabbitmqadmin-"+rabbitmqadmin2, func(dir string) error {
		return programs.Run(dir, "cargo", "install", "--quiet", "--locked", "--debug", "--config", "profile.dev.debug=0", "--no-default-features",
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
			if b.name == "RabbitMQ" && c.since == since4 {
				continue
			}
			var failed error
			run := func() string {
				arguments := append([]string{"-H", "127.0.0.1", "-P", b.admin[strings.LastIndexByte(b.admin, ':')+1:]}, strings.Split(fill.Replace(c.arguments), " ")...)
				cmd := exec.Command(filepath.Join(installed, "bin", "rabbitmqadmin"), arguments...)
				cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir)
				out, err := cmd.CombinedOutput()
				failed = err
				return string(out)
			}
			want, fails := strings.CutPrefix(fill.Replace(c.prints), "!")
			if out := untilItPrints(want, strings.Contains(c.arguments, "list"), run); (failed != nil) != fails || !strings.Contains(out, want) {
				t.Errorf("%s: rabbitmqadmin %s\nprints %s\nwant   %q, %v", b.name, c.arguments, out, c.prints, failed)
			}
		}
	}
}
