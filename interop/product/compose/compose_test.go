//go:build interop

package compose

import (
	"cmp"
	"context"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const file, standbyFile = "../../../deploy/files/compose.yaml", "../../../deploy/files/compose.standby.yaml"

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// settings are the variables that the user of the Compose file must set.
var settings = map[string]string{"UNDERSTUDY_VERSION": "0.0.0", "UNDERSTUDY_PASSWORD": password, "UNDERSTUDY_PEER_SECRET": "a secret"}

var variable = regexp.MustCompile(`\$\{(\w+)[^}]*\}`)

// services returns the containers of Compose files. A later file adds to the environments of
// earlier ones.
func services(t *testing.T, files ...string) map[string]*service {
	all := map[string]*service{}
	for _, name := range files {
		text, err := os.ReadFile(name)
		must(t, err)
		var x struct{ Services map[string]*service }
		filled := variable.ReplaceAllStringFunc(string(text), func(s string) string { return settings[variable.FindStringSubmatch(s)[1]] })
		must(t, yaml.Unmarshal([]byte(filled), &x))
		for name, s := range x.Services {
			if name == "witness" { // see startWitness
				continue
			}
			all[name] = cmp.Or(all[name], s)
			maps.Copy(all[name].Environment, s.Environment)
		}
	}
	place(t, all, func(name string) string { return name })
	return all
}

func TestAllServicesKilledAtOnceServeAgainInWhateverOrderTheyStart(t *testing.T) {
	killAll(t, services(t, file))
}

func TestTheStandbyOfTheComposeFilesTakesOver(t *testing.T) {
	all, folder := services(t, file, standbyFile), secrets(t)
	for _, s := range all {
		s.replace("/run/secrets", folder)
		s.start(t)
	}
	_, err := all["node1"].ready(t).QueueDeclare("q", true, false, false, false, nil)
	must(t, err)
	harness.Eventually(t, func(context.Context) error { // succeeds once the standby replicates
		_, err := all["standby1"].ask(t, "standby", "switchover")
		return err
	})
	_, err = all["standby1"].ready(t).QueueDeclarePassive("q", true, false, false, false, nil)
	must(t, err)
}

func TestDockerComposeTakesTheFiles(t *testing.T) {
	cmd := exec.Command("docker-compose", "-f", file, "-f", standbyFile, "-f", witnessFile, "-f", sidecarFile, "config", "-q")
	cmd.Env = os.Environ()
	for key, value := range settings {
		cmd.Env = append(cmd.Env, key+"="+value)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
