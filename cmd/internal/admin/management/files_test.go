package management_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// files are definitions files that RabbitMQ accepts, each with an API path and the text that it
// must return after the import.
var files = map[string]struct{ path, want string }{
	"defs-3.6.5-trailing-commas.json":   {"/api/queues/%2F/auto--%3Eack-with-delay", `"durable":true`},
	"defs-3.7.2-mqtt-mapping.json":      {"/api/global-parameters/mqtt_port_to_vhost_mapping", `"1884":"vhost2"`},
	"defs-4.2-operator-policies.json":   {"/api/operator-policies/%2F/limited-queues", `"max-length":5000`},
	"defs-plain-transient.json":         {"/api/exchanges/%2F/device", `"type":"topic"`},
	"defs-4.1.4-streams.json":           {"/api/queues", `"type":"stream"`},
	"defs-3.11.11-streams-shovels.json": {"/api/shovels/vhost/sda/completed", `"type":"dynamic"`},
}

func TestFilesThatRabbitMQTakesAreTakenWhole(t *testing.T) {
	paths, err := filepath.Glob("../definitions/testdata/*.json")
	if err != nil || len(paths) != len(files) {
		t.Fatalf("%v, %v", paths, err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			n := start(t, settings(t, 1))
			ready(t, n)
			status, answer := request(t, n, "guest:guest", "POST", "/api/definitions", string(text))
			file := files[filepath.Base(path)]
			if status != 204 {
				t.Fatalf("%d %s", status, answer)
			}
			user := "guest:guest"
			if strings.Contains(string(text), `"guest"`) {
				user = "guest:made-up" // the imported file sets this password
			}
			if status, text := request(t, n, user, "GET", file.path, ""); status != 200 || !strings.Contains(text, file.want) {
				t.Errorf("%s: %d %s", file.path, status, text)
			}
		})
	}
}

func TestGlobalParametersAreKeptAndExported(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	const p = "/api/global-parameters/mqtt_port"
	talk(t, n, []exchange{
		{"PUT", p, `{"name":"mqtt_port","value":{"1883":"/", "n":12345678901234567890}}`, 201, ""},
		{"PUT", p, `{"value":{"1884":"/", "n":12345678901234567890}}`, 204, ""},
		{"GET", p, "", 200, `"value":{"1884":"/","n":12345678901234567890}`},
		{"GET", "/api/definitions", "", 200, `"global_parameters":[{"name":"mqtt_port","value":{"1884":"/","n":12345678901234567890}}]`},
		{"PUT", p, `{}`, 400, "needs a"},
		{"PUT", "/api/cluster-name", `{"name":"shop"}`, 204, ""},
		{"GET", "/api/cluster-name", "", 200, `{"name":"shop"}`},
		{"GET", "/api/overview", "", 200, `"cluster_name":"shop","cluster_tags":{}`},
		{"PUT", "/api/global-parameters/cluster_tags", `{"value":{"region":"north"}}`, 201, ""},
		{"GET", "/api/overview", "", 200, `"cluster_tags":{"region":"north"}`},
		{"DELETE", "/api/global-parameters/cluster_tags", "", 204, ""},
		{"DELETE", p, "", 204, ""},
		{"DELETE", p, "", 404, ""},
	})
}

func TestAProtectedVhostIsNotDeleted(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	const v, protection = "/api/vhosts/v", "/api/vhosts/v/deletion/protection"
	talk(t, n, []exchange{
		{"POST", "/api/definitions", `{"vhosts":[{"name":"v","metadata":{"protected_from_deletion":true}}]}`, 204, ""},
		{"GET", v, "", 200, `"protected_from_deletion":true`},
		{"GET", "/api/definitions", "", 200, `"protected_from_deletion":true}}`},
		{"DELETE", v, "", 412, "Refusing to delete virtual host 'v' because it is protected from deletion"},
		{"DELETE", protection, "", 204, ""},
		{"POST", protection, "", 204, ""},
		{"DELETE", v, "", 412, "protected from deletion"},
		{"DELETE", protection, "", 204, ""},
		{"DELETE", v, "", 204, ""},
		{"POST", protection, "", 404, ""},
	})
}

func TestAUserWithoutAPasswordIsImportedAndCannotLogInWithOne(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	talk(t, n, []exchange{
		{"POST", "/api/definitions",
			`{"users":[{"name":"CN=bob","tags":"administrator"},{"name":"guest","tags":"administrator"}]}`, 204, ""},
		{"GET", "/api/users/CN=bob", "", 200, `"password_hash":""`}, // guest's password still works
	})
	if status, _ := request(t, n, "CN=bob:", "GET", "/api/whoami", ""); status != 401 {
		t.Errorf("who has no password logs in with none: %d", status)
	}
}
