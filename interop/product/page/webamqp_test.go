//go:build interop

package page

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/browser"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// The versions of the libraries that are tested in the browser.
const (
	rheaVersion       = "3.0.5"
	amqpClientVersion = "4.1.2"
)

func TestAMQPLibrariesPublishAndConsumeOnAPage(t *testing.T) {
	modules := programs.NodeModules(t, "web-amqp-"+rheaVersion+"-"+amqpClientVersion,
		"rhea@"+rheaVersion, "@cloudamqp/amqp-client@"+amqpClientVersion)
	files := map[string]string{
		"/":               "testdata/amqp.html",
		"/rhea.js":        filepath.Join(modules, "node_modules/rhea/dist/rhea-umd.js"),
		"/amqp-client.js": filepath.Join(modules, "node_modules/@cloudamqp/amqp-client/dist/amqp-websocket-client.mjs"),
	}
	address := loopback.Addresses(t, 1)[0]
	harness.Start(t, harness.Options{Args: []string{"--web-amqp", address}})

	const sizes = "1,100,8184,70000,5000000,2"
	for name, call := range map[string]string{
		"rhea":                             `withRhea("ws://%s/ws", [%s])`,
		"amqp-client.js":                   `withAMQPClient("ws://%s", [%s])`,
		"amqp-client.js with large frames": `withAMQPClient("ws://%s", [%s], 131072)`,
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := browser.Evaluate(t, files, fmt.Sprintf(call, address, sizes)); got != sizes || err != nil {
				t.Errorf("the page has received %q (%v), want %q", got, err, sizes)
			}
		})
	}
}
