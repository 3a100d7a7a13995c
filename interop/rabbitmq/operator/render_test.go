//go:build interop

package operator

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The default user, and the headless Service of the cluster "mq" in the namespace "apps".
const (
	user     = "default_user_Zx-4"
	password = "9fK_q2-Lw0"
	service  = "mq-nodes.apps"
)

// spec is the part of a RabbitmqCluster that the tests vary.
type spec struct {
	replicas     int
	tls          bool // with a CA for client certificates
	onlyTLS      bool
	interNodeTLS bool
}

// The commands that the operator and the kubelet run in a pod.
const (
	olderStartupProbe = `[[ "true" == "$(rabbitmqctl eval 'rabbit_nodes:reached_target_cluster_size().')" ]]`
	// The operator tolerates a failure of the second command, but some of its versions do not.
	preStopHook = "rabbitmq-upgrade await_online_quorum_plus_one -t 604800 && " +
		"rabbitmq-upgrade await_online_synchronized_mirror -t 604800 && rabbitmq-upgrade drain -t 604800"
	plugins = "rabbitmq_peer_discovery_k8s rabbitmq_prometheus rabbitmq_management"
)

func (s spec) defaults() string {
	return fmt.Sprintf(`cluster_name = mq
cluster_partition_handling = pause_minority
cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s
cluster_formation.k8s.address_type = hostname
cluster_formation.k8s.host = kubernetes.default
cluster_formation.target_cluster_size_hint = %d
auth_mechanisms.1 = PLAIN
auth_mechanisms.2 = AMQPLAIN
disk_free_limit.absolute = 2GB
log.console = true
queue_master_locator = min-masters
`, s.replicas)
}

func (s spec) userConfiguration() string {
	text := "total_memory_available_override_value = 1717986919\n"
	if !s.tls {
		return text
	}
	for _, section := range []string{"ssl_options", "management.ssl", "prometheus.ssl"} {
		for key, file := range map[string]string{"certfile": "tls.crt", "keyfile": "tls.key", "cacertfile": "ca.crt"} {
			text += fmt.Sprintf("%s.%s = /etc/rabbitmq-tls/%s\n", section, key, file)
		}
	}
	text += "ssl_options.verify = verify_peer\nlisteners.ssl.default = 5671\nmanagement.ssl.port = 15671\nprometheus.ssl.port = 15691\n"
	if s.onlyTLS {
		return text + "listeners.tcp = none\n"
	}
	return text + "management.tcp.port = 15672\nprometheus.tcp.port = 15692\n"
}

const interNodeOptions = `{cacertfile, "/etc/rabbitmq-tls/ca.crt"}, {certfile, "/etc/rabbitmq-tls/tls.crt"},
  {keyfile, "/etc/rabbitmq-tls/tls.key"}, {verify, verify_peer}, {secure_renegotiate, true}`

// files returns the texts of the read-only files of a pod, by their paths.
func (s spec) files(t *testing.T, certificates string) map[string]string {
	const image = "../../../deploy/files/switching/"
	all := map[string]string{
		"etc/resolv.conf":                      "nameserver 127.0.0.1\n",
		"usr/bin/understudy":                   "", // the binary is mounted here
		"usr/local/bin/docker-entrypoint.sh":   read(t, image+"docker-entrypoint.sh"),
		"etc/rabbitmq/conf.d/10-defaults.conf": read(t, image+"10-defaults.conf"),

		"etc/rabbitmq/conf.d/10-operatorDefaults.conf":         s.defaults(),
		"etc/rabbitmq/conf.d/11-default_user.conf":             "default_user = " + user + "\ndefault_pass = " + password + "\n",
		"etc/rabbitmq/conf.d/90-userDefinedConfiguration.conf": s.userConfiguration(),
	}
	for _, name := range []string{"ca.crt", "tls.crt", "tls.key"} {
		all["etc/rabbitmq-tls/"+name] = read(t, filepath.Join(certificates, name))
	}
	if s.interNodeTLS {
		all["etc/rabbitmq/rabbitmq-env.conf"] = `SERVER_ADDITIONAL_ERL_ARGS="-proto_dist inet_tls -ssl_dist_optfile /etc/rabbitmq/nodes.config"`
		all["etc/rabbitmq/nodes.config"] = "[{server, [" + interNodeOptions + ", {fail_if_no_peer_cert, true}]},\n {client, [" +
			interNodeOptions + ", {customize_hostname_check, [{match_fun, public_key:pkix_verify_hostname_match_fun(https)}]}]}]."
	}
	return all
}

// render writes a pod's directory, as the kubelet and the operator's init container leave it.
func (s spec) render(t *testing.T, dir, certificates string) {
	for path, text := range s.files(t, certificates) {
		write(t, filepath.Join(dir, "files", path), text, 0o755)
	}
	for _, path := range []string{"files/operator", "files/var/lib/rabbitmq", "files/opt/rabbitmq/sbin", "home/mnesia"} {
		must(t, os.MkdirAll(filepath.Join(dir, path), 0o755))
	}
	for tool := range strings.FieldsSeq("rabbitmq-server rabbitmqctl rabbitmq-plugins rabbitmq-queues rabbitmq-upgrade") {
		must(t, os.Symlink("/usr/bin/understudy", filepath.Join(dir, "files/opt/rabbitmq/sbin", tool)))
	}
	write(t, filepath.Join(dir, "home/.erlang.cookie"), "Qx7-lD0_mT3vB8nK2pW5yR1cH6sJ9aZe", 0o600)
	write(t, filepath.Join(dir, "operator/enabled_plugins"), "["+strings.ReplaceAll(plugins, " ", ",")+"].", 0o644)
	run(t, "chown", "-R", "999:0", filepath.Join(dir, "home"), filepath.Join(dir, "operator"))
}

// environment returns the variables of the image, of the operator, and of the Service "mq".
func environment(pod string) []string {
	return []string{
		"PATH=/opt/rabbitmq/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/var/lib/rabbitmq", "HOSTNAME=" + pod,
		"UNDERSTUDY_RABBITMQ_CONFIG=true", "UNDERSTUDY_DATA=/var/lib/rabbitmq/mnesia/understudy",

		"MY_POD_NAME=" + pod, "MY_POD_NAMESPACE=apps", "K8S_SERVICE_NAME=mq-nodes", "K8S_HOSTNAME_SUFFIX=." + service,
		"RABBITMQ_NODENAME=rabbit@" + pod + "." + service, "RABBITMQ_USE_LONGNAME=true",
		"RABBITMQ_ENABLED_PLUGINS_FILE=/operator/enabled_plugins",

		"MQ_SERVICE_HOST=192.0.2.254", "MQ_PORT=tcp://192.0.2.254:5672",
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func write(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), mode))
}
