//go:build interop

package mqtt

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/browser"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// mqttJS is the version of MQTT.js that is tested.
const mqttJS = "5.17.0"

// versions are the protocol levels of MQTT 3.1, 3.1.1 and 5.0.
var versions = []string{"3", "4", "5"}

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func start(t *testing.T) *harness.Node {
	return harness.Start(t, harness.Options{FrontEnds: true}).Node(1)
}

func TestEveryVersionAndTransportWithPahoForPython(t *testing.T) {
	client := programs.Paho(t)
	n := start(t)
	for transport, address := range map[string]string{"tcp": n.MQTT, "websockets": n.WebMQTT} {
		for _, version := range versions {
			p := client.Start(t, nil, "basics", address, transport, version)
			p.Says("Bad user name or password", "state on qos=1 retained", "live grüße qos=0", "live grüße qos=1", "live grüße qos=2",
				"away kept qos=2", "will gone qos=1")
			if version == "5" {
				p.Says("request question qos=1", "answers b'id' [('a', '1'), ('a', '2')]")
			}
			p.Ends()
		}
	}
}

func TestPahoForJavaKeepsItsSessionOverARestart(t *testing.T) {
	client := programs.Java(t)
	n := start(t)
	var running []*programs.Program
	for _, program := range []string{"resume3", "resume5"} {
		for _, url := range []string{"tcp://" + n.MQTT, "ws://" + n.WebMQTT + "/ws"} {
			p := client.Start(t, nil, program, url, fmt.Sprint("client", len(running)))
			p.Says("before 0")
			running = append(running, p)
		}
	}
	n.Kill9()
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	for _, p := range running {
		p.Says("after 0", "after 1", "after 2")
		p.Ends()
	}
}

// conversation is the result of programs/converse.js.
const conversation = "retained true; grüße 0; 0,255,1 1; 800000 2; 300 in order; shared"

func TestMQTTJSInNode(t *testing.T) {
	client := programs.Node(t, "mqttjs-"+mqttJS, "mqtt@"+mqttJS)
	n := start(t)
	for _, version := range versions {
		p := client.Start(t, nil, "converse", "mqtt://"+n.MQTT, version)
		p.Says(conversation)
		p.Ends()
	}
}

func TestMQTTJSInChromium(t *testing.T) {
	modules := programs.NodeModules(t, "mqttjs-"+mqttJS, "mqtt@"+mqttJS)
	files := map[string]string{
		"/":            "programs/page.html",
		"/converse.js": "programs/converse.js",
		"/mqtt.js":     filepath.Join(modules, "node_modules/mqtt/dist/mqtt.min.js"),
	}
	got, err := browser.Evaluate(t, files,
		`Promise.all([3, 4, 5].map(v => converse(mqtt, "ws://`+start(t).WebMQTT+`/ws", v))).then(all => all.join(""))`)
	if got != strings.Repeat(conversation, 3) || err != nil {
		t.Errorf("the page has received %q (%v), want %q for each version", got, err, conversation)
	}
}

func TestMosquittosClients(t *testing.T) {
	host, port, _ := net.SplitHostPort(start(t).MQTT)
	for _, version := range []string{"mqttv31", "mqttv311", "mqttv5"} {
		client := programs.Client(func(program string, args ...string) *exec.Cmd {
			return exec.Command("mosquitto_"+program, append(args, "-h", host, "-p", port, "-u", "guest", "-P", "guest", "-V", version)...)
		})
		run := func(command string, want ...string) {
			t.Helper()
			words := strings.Fields(strings.ReplaceAll(command, "NAME", version))
			p := client.Start(t, nil, words[0], words[1:]...)
			p.Says(want...)
			p.Ends()
		}
		run("pub -t NAME/kitchen -m 21.5 -q 1 -r")
		run("sub -t NAME/# -v -C 1", version+"/kitchen 21.5")
		run("pub -t NAME/kitchen -n -q 1 -r")
		run("sub -t NAME/+ -q 2 -i NAME -c -E")
		run("pub -t NAME/hall -m 18 -q 1")
		run("pub -t NAME/hall -m 19 -q 2")
		run("sub -t other -i NAME -c -F %p,%q -C 2", "18,1", "19,2")
		run("pub -t NAME/hall -m 20 -q 0 -r")
		run("sub -t NAME/+ -q 2 -F %p,%q -C 1", "20,0")
	}
}

func TestClientsWithSeveralAddressesPassOverAStandby(t *testing.T) {
	pair := harness.StartPair(t, harness.PairOptions{Direct: true, FrontEnds: true})
	primary, standby := pair.Source.Node(1).MQTT, pair.Standby.Node(1).MQTT
	programs.Node(t, "mqttjs-"+mqttJS, "mqtt@"+mqttJS).Start(t, nil, "addresses", standby, primary).Says("connected")
	for _, program := range []string{"resume3", "resume5"} {
		programs.Java(t).Start(t, nil, program, "tcp://"+standby+",tcp://"+primary, program).Says("before 0")
	}
}
